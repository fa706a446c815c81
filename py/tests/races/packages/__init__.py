"""Published packages that had a database race in one version and fixed it in the next.

A module uses its package unchanged, is the same for both versions, and can be imported without the package. It has:

- `SOURCE`: the address of the report.
- `RACY` and `FIXED`: the pip requirements of the two versions.
- `configure(url)`: is called once per process, with a postgresql:// URL.
- `migrate()`: creates the schema.
- `setup()`: replaces the rows with those that one run starts from.
- `CLIENTS`: functions without parameters. An exception in one fails the run.
- `invariant(results)`: asserts, given an object with `value` and `error` for each client that ran.
"""

from . import django_axes, django_oidc_provider, django_treebeard

PACKAGES = [django_axes, django_oidc_provider, django_treebeard]
