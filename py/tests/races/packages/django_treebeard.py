"""django-treebeard 5.0.2 computed a child's path without locking its parent, so concurrent calls of `add_child` chose the same path.

One of them ended with an IntegrityError. 5.0.3 locks the parent and reads it again.
"""

from functools import cache, partial

from .django_project import DRIVER, closing_connections, configure_django

SOURCE = "https://github.com/django-treebeard/django-treebeard/pull/367"
DEPENDENCIES = ["Django==5.2.20", DRIVER]
RACY = ["django-treebeard==5.0.2", *DEPENDENCIES]
FIXED = ["django-treebeard==5.0.3", *DEPENDENCIES]


@cache
def category_model():
    """Defines the model on first use, because that needs a configured Django."""
    from django.db import models
    from treebeard.mp_tree import MP_Node

    class Category(MP_Node):
        name = models.CharField(max_length=30)

        class Meta:
            app_label = "shop"

    return Category


def configure(url: str) -> None:
    configure_django(url, INSTALLED_APPS=["treebeard"])
    # The model must exist before the clients' threads ask for it.
    category_model()


@closing_connections()
def migrate() -> None:
    from django.db import connection

    with connection.schema_editor() as editor:
        editor.create_model(category_model())


@closing_connections()
def setup() -> None:
    category_model().objects.all().delete()
    category_model().add_root(name="Books")


@closing_connections()
def add_category(name):
    category_model().objects.get(name="Books").add_child(name=name)
    return name


CLIENTS = [partial(add_category, name) for name in ("Poetry", "Travel", "History")]


@closing_connections()
def invariant(results) -> None:
    root = category_model().objects.get(name="Books")
    added = sorted(result.value for result in results if result.error is None)
    children = sorted(child.name for child in root.get_children())
    assert children == added, f"{added} were added, and the children are {children}"
    assert root.numchild == len(children), f"the root counts {root.numchild} of {len(children)} children"
