"""SQLAlchemy's own PostgreSQL dialect: the ORM, and reflection."""

from collections.abc import Iterator

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects.postgresql import ARRAY, JSONB, insert
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship


class Base(DeclarativeBase):
    pass


class Book(Base):
    __tablename__ = "book"
    id: Mapped[int] = mapped_column(sa.Identity(), primary_key=True)
    author_id: Mapped[int] = mapped_column(sa.ForeignKey("author.id", ondelete="CASCADE"), index=True)
    tags: Mapped[list[str]] = mapped_column(ARRAY(sa.Text))
    facts: Mapped[dict[str, int]] = mapped_column(JSONB)


class Author(Base):
    __tablename__ = "author"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(20), unique=True)
    mood: Mapped[str] = mapped_column(sa.Enum("sad", "fine", name="mood"), server_default="fine")
    books: Mapped[list[Book]] = relationship()


@pytest.fixture
def engine() -> Iterator[sa.Engine]:
    made = sa.create_engine("postgresql+psycopg://", poolclass=sa.NullPool)
    Base.metadata.create_all(made)
    yield made
    Base.metadata.drop_all(made)


def test_orm(engine: sa.Engine) -> None:
    with Session(engine) as session:
        session.add(Author(name="Ann", books=[Book(tags=[f"t{n % 2}"], facts={"pages": n}) for n in range(6)]))
        session.commit()
        with pytest.raises(sa.exc.IntegrityError), session.begin_nested():
            session.add(Author(name="Ann"))
        session.execute(insert(Author).values(name="Ann").on_conflict_do_update(index_elements=["name"], set_={"mood": "sad"}))
        pages = sa.select(Author.mood, sa.func.sum(Book.facts["pages"].as_integer())).join(Author.books)
        assert tuple(session.execute(pages.where(Book.tags.contains(["t1"])).group_by(Author.mood)).one()) == ("sad", 9)


def test_reflection(engine: sa.Engine) -> None:
    found = sa.MetaData()
    found.reflect(engine)
    author, book = found.tables["author"], found.tables["book"]
    types = [column.type.compile(engine.dialect) for column in [*author.c, *book.c]]
    assert types == ["INTEGER", "VARCHAR(20)", "mood", "INTEGER", "INTEGER", "TEXT[]", "JSONB"]
    assert [(key.target_fullname, key.ondelete) for key in book.foreign_keys] == [("author.id", "CASCADE")]
    assert [index.name for index in book.indexes] == ["ix_book_author_id"]
    assert book.c.id.identity
