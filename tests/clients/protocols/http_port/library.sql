CREATE TYPE "Mood" AS ENUM ('calm', 'wild');
CREATE TABLE authors (id int PRIMARY KEY, name varchar(8) NOT NULL UNIQUE, mentor_id int REFERENCES authors);
CREATE TABLE portraits (author_id int PRIMARY KEY REFERENCES authors, url text);
CREATE TABLE books (id serial PRIMARY KEY, title text DEFAULT 'untitled', author_id int REFERENCES authors, info jsonb, words text[], years int4range);
CREATE TABLE tags (id int PRIMARY KEY, label text);
CREATE TABLE book_tags (book_id int REFERENCES books, tag_id int REFERENCES tags, PRIMARY KEY (book_id, tag_id));
CREATE TABLE letters (sender int REFERENCES authors, receiver int REFERENCES authors);
CREATE VIEW titles AS SELECT id, title, author_id FROM books;
INSERT INTO authors VALUES (1, 'Ann', NULL), (2, 'Bob', 1), (3, 'Cy', 1);
INSERT INTO portraits VALUES (1, 'a.png');
INSERT INTO books (title, author_id, info, words, years) VALUES
    ('Running cats', 1, '{"size": {"pages": 10}, "it''s": 1}', '{a,b}', '[1,5)'),
    ('Dogs, (wet)', 1, '{"size": {"pages": 200}}', '{b,c}', '[5,9)'),
    ('Owls', 2, NULL, NULL, NULL);
INSERT INTO tags VALUES (1, 'pets'), (2, 'new');
INSERT INTO book_tags VALUES (1, 1), (1, 2), (2, 1);
INSERT INTO letters VALUES (1, 2);

CREATE FUNCTION plus(a int, b int DEFAULT 1) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT a + b';
CREATE FUNCTION books_of(author int) RETURNS SETOF books STABLE LANGUAGE sql AS 'SELECT * FROM books WHERE author_id = author';
CREATE FUNCTION shout(book books) RETURNS text STABLE LANGUAGE sql AS 'SELECT upper(book.title)';
CREATE FUNCTION books_size(book books) RETURNS int STABLE LANGUAGE sql AS 'SELECT length(book.title)';
CREATE FUNCTION writer(t titles) RETURNS authors STABLE LANGUAGE sql AS 'SELECT * FROM authors WHERE id = t.author_id';
CREATE FUNCTION echo(INOUT list text[], INOUT doc jsonb, INOUT mood "Mood", INOUT code char(3)) LANGUAGE sql AS 'SELECT $1, $2, $3, $4';
CREATE FUNCTION whole(jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT $1';
CREATE FUNCTION spread(VARIADIC n int[]) RETURNS SETOF int STABLE LANGUAGE sql AS 'SELECT unnest(n)';
CREATE FUNCTION numbered() RETURNS TABLE (n int) LANGUAGE sql AS 'VALUES (1), (2)';
CREATE FUNCTION add_tag(id int) RETURNS void LANGUAGE sql AS 'INSERT INTO tags VALUES (id)';
CREATE FUNCTION pay() RETURNS int LANGUAGE plpgsql AS $$BEGIN RAISE SQLSTATE 'PT402'; END$$;
