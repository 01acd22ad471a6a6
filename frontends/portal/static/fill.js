// Show only the questions about a fill that apply to the answers so far. Without this script, the form shows all of them.
"use strict";

(() => {
  const form = document.getElementById("form-PAT20")?.form;
  if (!form) return;
  const ANIMAL = "02";
  const OWNER_FIELDS = { PAT08: "First name", PAT07: "Last name", PAT18: "Date of birth", PAT19: "Sex" };
  // Medicaid, Medicare, military or VA, workers' compensation, and Indian Nations.
  const PAYMENTS_FOR_PEOPLE = ["02", "03", "05", "06", "07"];

  const findField = (name) => document.getElementById(`form-${name}`).closest(".field");

  // A field with an answer stays visible, so that nothing is sent that the user cannot see.
  const requireOrHide = (name, isRequired) => {
    const field = findField(name);
    const input = form.elements[name];
    input.required = isRequired;
    field.querySelector(".optional")?.toggleAttribute("hidden", isRequired);
    field.hidden = !isRequired && input.value === "";
  };

  const updateQuestions = () => {
    const isAnimal = form.elements.PAT20.value === ANIMAL;
    for (const [name, label] of Object.entries(OWNER_FIELDS)) {
      const caption = findField(name).querySelector("legend, label");
      caption.textContent = isAnimal ? `Owner's ${label.toLowerCase()}` : label;
    }
    for (const payment of form.elements.DSP16) {
      payment.closest(".option").hidden = isAnimal && !payment.checked && PAYMENTS_FOR_PEOPLE.includes(payment.value);
    }
    const isAbroad = form.elements.PAT15.value === "abroad";
    form.elements.PAT16.required = !isAbroad;
    requireOrHide("PAT23", isAnimal);
    requireOrHide("PAT22", isAbroad);
  };

  updateQuestions();
  form.addEventListener("change", updateQuestions);
  form.addEventListener("restored", updateQuestions);
})();
