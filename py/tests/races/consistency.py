"""Rules that span several rows: write skew, orphans and read skew."""

from functools import partial

from .race import Race
from .support import column, retry_serialization_failures, returned, scalar


def last_admin_demoted(fixed: bool) -> Race:
    """First Tree checked for a remaining administrator before the writing transaction, so two could demote each other and leave none."""

    def another_admin_remains(con, member):
        return scalar(con, "SELECT EXISTS (SELECT 1 FROM members WHERE role = 'admin' AND name <> %s)", member)

    def write_demotion(con, member):
        con.execute("UPDATE members SET role = 'member' WHERE name = %s", [member])

    def demote_serializably(con, member):
        with con.transaction():
            con.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
            if another_admin_remains(con, member):
                write_demotion(con, member)

    def demote(con, member):
        if fixed:
            retry_serialization_failures(con, partial(demote_serializably, member=member))
        elif another_admin_remains(con, member):
            with con.transaction():
                write_demotion(con, member)

    def an_admin_remains(con, results):
        assert scalar(con, "SELECT count(*) FROM members WHERE role = 'admin'") > 0, "the organization has no administrator"

    return Race(
        source="https://github.com/first-tree-ai/first-tree/issues/1650",
        setup="""
            CREATE TABLE members (name text PRIMARY KEY, role text NOT NULL);
            INSERT INTO members VALUES ('ann', 'admin'), ('bob', 'admin'), ('eve', 'member')""",
        clients=[partial(demote, member=member) for member in ("ann", "bob")],
        invariant=an_admin_remains,
    )


def folder_cycle(fixed: bool) -> Race:
    """Hindsight checked a move in its knowledge tree for cycles without a lock, so two opposite moves could commit a loop."""

    def move(con, folder_id, new_parent_id):
        with con.transaction():
            if fixed:
                con.execute("SELECT id FROM trees WHERE id = 1 FOR NO KEY UPDATE")
            # A folder must not be among the ancestors of its new parent.
            ancestor_id = new_parent_id
            while ancestor_id is not None:
                if ancestor_id == folder_id:
                    return
                ancestor_id = scalar(con, "SELECT parent_id FROM folders WHERE id = %s", ancestor_id)
            con.execute("UPDATE folders SET parent_id = %s WHERE id = %s", [new_parent_id, folder_id])

    def every_folder_is_below_the_root(con, results):
        sql = """
            WITH RECURSIVE reachable AS (
                SELECT id FROM folders WHERE parent_id IS NULL
                UNION SELECT folders.id FROM folders JOIN reachable ON folders.parent_id = reachable.id)
            SELECT id FROM folders EXCEPT SELECT id FROM reachable ORDER BY id"""
        detached = column(con, sql)
        assert not detached, f"the folders {detached} are cut off from the root"

    return Race(
        source="https://github.com/vectorize-io/hindsight/pull/3358",
        setup="""
            CREATE TABLE trees (id int PRIMARY KEY);
            CREATE TABLE folders (id int PRIMARY KEY, tree_id int NOT NULL REFERENCES trees, parent_id int REFERENCES folders);
            INSERT INTO trees VALUES (1);
            INSERT INTO folders VALUES (1, 1, NULL), (2, 1, 1), (3, 1, 1)""",
        clients=[partial(move, folder_id=2, new_parent_id=3), partial(move, folder_id=3, new_parent_id=2)],
        invariant=every_folder_is_below_the_root,
    )


def reply_to_deleted_post(fixed: bool) -> Race:
    """A user of the Discard library describes a post that is soft-deleted between the validation of a reply and its INSERT.

    The foreign key is satisfied, and a live reply is left below a deleted post.
    """

    def reply(con):
        with con.transaction():
            sql = "SELECT deleted_at IS NULL FROM posts WHERE id = 1" + (" FOR SHARE" if fixed else "")
            if scalar(con, sql):
                con.execute("INSERT INTO posts (parent_id) VALUES (1)")

    def delete_thread(con):
        with con.transaction():
            con.execute("UPDATE posts SET deleted_at = now() WHERE id = 1")
            con.execute("UPDATE posts SET deleted_at = now() WHERE parent_id = 1")

    def no_live_reply_to_a_deleted_post(con, results):
        sql = """
            SELECT reply.id FROM posts reply JOIN posts parent ON parent.id = reply.parent_id
            WHERE reply.deleted_at IS NULL AND parent.deleted_at IS NOT NULL"""
        orphans = column(con, sql)
        assert not orphans, f"the replies {orphans} outlived their post"

    return Race(
        source="https://github.com/jhawthorn/discard/issues/106",
        setup="""
            CREATE TABLE posts (id serial PRIMARY KEY, parent_id int REFERENCES posts, deleted_at timestamptz);
            INSERT INTO posts (parent_id) VALUES (NULL), (1)""",
        clients=[reply, delete_thread],
        invariant=no_live_reply_to_a_deleted_post,
    )


def export_with_dangling_references(fixed: bool) -> Race:
    """Osmosis dumped a map's nodes and then its ways under READ COMMITTED, so a dump could have a way without that way's nodes."""

    def export(con):
        with con.transaction():
            if fixed:
                con.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            nodes = column(con, "SELECT id FROM nodes ORDER BY id")
            ways = con.execute("SELECT first_node, last_node FROM ways ORDER BY id").fetchall()
        return nodes, ways

    def draw_way(con):
        # The map is consistent after each of these statements.
        node_id = scalar(con, "INSERT INTO nodes DEFAULT VALUES RETURNING id")
        con.execute("INSERT INTO ways (first_node, last_node) VALUES (1, %s)", [node_id])

    def exports_are_complete(con, results):
        for nodes, ways in returned(results):
            assert all(node in nodes for way in ways for node in way), f"an export has the ways {ways} and the nodes {nodes}"

    return Race(
        source="https://github.com/openstreetmap/osmosis/pull/164",
        setup="""
            CREATE TABLE nodes (id serial PRIMARY KEY);
            CREATE TABLE ways (id serial PRIMARY KEY, first_node int REFERENCES nodes, last_node int REFERENCES nodes);
            INSERT INTO nodes VALUES (DEFAULT), (DEFAULT);
            INSERT INTO ways (first_node, last_node) VALUES (1, 2)""",
        clients=[export, draw_way, draw_way],
        invariant=exports_are_complete,
    )
