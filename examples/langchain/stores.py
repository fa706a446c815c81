"""Both vector stores of langchain-postgres, embedded in a file and through `orrerydb.serve`."""

import orrerydb
from langchain_core.embeddings import DeterministicFakeEmbedding
from langchain_core.vectorstores import VectorStore
from langchain_postgres import PGEngine, PGVector, PGVectorStore

DIMENSIONS = 64
# It needs no model, and makes only equal texts near. Put your own embeddings here.
EMBEDDINGS = DeterministicFakeEmbedding(size=DIMENSIONS)
MOONS = {"Io": "Jupiter", "Titan": "Saturn", "Europa": "Jupiter"}


def search(store: VectorStore) -> None:
    ids = store.add_texts(list(MOONS), [{"planet": planet} for planet in MOONS.values()])
    (nearest,) = store.similarity_search("Titan", k=1)
    store.delete(ids[:1])
    (remaining,) = store.similarity_search("Titan", filter={"planet": {"$eq": "Jupiter"}})
    print(type(store).__name__, nearest.page_content, nearest.metadata, remaining.page_content)


def search_both(url: str) -> None:
    search(PGVector(EMBEDDINGS, connection=url, pre_delete_collection=True))
    engine = PGEngine.from_connection_string(url)
    engine.init_vectorstore_table("moons", DIMENSIONS, overwrite_existing=True)
    search(PGVectorStore.create_sync(engine, EMBEDDINGS, "moons"))


search_both("orrery:///moons.orrery")
with orrerydb.serve("moons.orrery") as served:
    search_both(served.replace("postgresql:", "postgresql+psycopg:"))
