"""Write small files in the formats of the FDA's directory and of a site's corrections, and load them."""

from frontends.local.example_drugs import add_examples
from handlers.drugs import changes as drug_changes
from handlers.drugs.table import DrugFiles
from store.dispensing import drugs
from tests.helpers.records import NOW

PRODUCTS = (
    "PRODUCTNDC\tPROPRIETARYNAME\tSUBSTANCENAME\tACTIVE_NUMERATOR_STRENGTH\tACTIVE_INGRED_UNIT\tDOSAGEFORMNAME\t"
    "ROUTENAME\tDEASCHEDULE\n"
)
CSV = "ndc,name,schedule,class,monitoring,for_animals,ingredient,strength,form\n"
PRODUCT, PACKAGE, OTHER_PACKAGE = "999110001", "99911000101", "99911000102"
PACKAGES = "NDCPACKAGECODE\n99911-001-01\n99911-001-02\n"
MENTHOL = "99911-002\tMint\tMENTHOL\t5\tmg/1\tLOZENGE\tORAL\t\n"
UNFINISHED = (
    "PRODUCTNDC\tNONPROPRIETARYNAME\tDOSAGEFORMNAME\tMARKETINGCATEGORYNAME\tSUBSTANCENAME\tACTIVE_NUMERATOR_STRENGTH\t"
    "ACTIVE_INGRED_UNIT\tDEASCHEDULE\n"
)


def oxycodone(mg, ndc="99911-001"):
    return f"{PRODUCTS}{ndc}\tListed\tOXYCODONE HYDROCHLORIDE\t{mg}\tmg/1\tTABLET\tORAL\tCII\n"


def correction(mg, ndc="99911-001"):
    return f"{CSV}{ndc},Corrected,II,opioid,over_48_hours,yes,oxycodone,{mg} mg,tablet\n"


async def load(store, *texts, now=NOW, example=False):
    files = DrugFiles()
    if example:
        add_examples(files)
    for text in texts:
        files.read(text.splitlines(keepends=True))
    return await drug_changes.load(store, files, now=now)


async def strengths(store, *ndcs):
    found = await store.read(lambda tx: drugs.load_by_ndc(tx, ndcs)) or {}
    return [found[ndc].composition.strength if ndc in found else None for ndc in ndcs]


async def take_back(store, ndc):
    return await drug_changes.remove_drug_correction(store, ndc, now=NOW)


def powder(substance, ndc="99911-001", schedule=""):
    return f"{UNFINISHED}{ndc}\t{substance}\tPOWDER\tBULK INGREDIENT\t{substance.upper()}\t1\tg/g\t{schedule}\n"
