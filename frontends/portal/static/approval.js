// Offers the form that accepts a registration's documents once each of them was displayed or opened.
"use strict";

const unseenCards = new Set(document.querySelectorAll("[data-unseen]"));

function markAsSeen(card) {
  unseenCards.delete(card);
  if (unseenCards.size) return;
  document.getElementById("approval")?.removeAttribute("hidden");
  document.getElementById("approval-waits")?.remove();
}

function isDisplayed(preview) {
  if (preview instanceof HTMLImageElement) return preview.naturalWidth > 0;
  // A browser that could not load the PDF lays out the fallback text instead.
  return preview !== null && navigator.pdfViewerEnabled && preview.firstElementChild.getClientRects().length === 0;
}

for (const card of unseenCards) {
  for (const type of ["click", "auxclick"]) card.querySelector("[data-download]")?.addEventListener(type, () => markAsSeen(card));
  addEventListener("load", () => isDisplayed(card.querySelector(".preview")) && markAsSeen(card));
}
