#!/bin/bash
# Writes the files of this folder from one table, with psql, sqlite3 and LibreOffice Calc.
# It needs an empty PostgreSQL database, which the PG* variables name.
set -euo pipefail
cd "$(dirname "$0")"
scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT

create="CREATE TABLE items (id int, name text, is_on boolean, count int, big bigint, price numeric,
  day date, at timestamptz, data json);
INSERT INTO items VALUES
  (1, 'Café \"2\", 5; C:\\new', true, 12000, 9007199254740993, 1234.5, '2027-01-31', '2027-01-31 12:30:00+00', '{\"a\": [1, null]}'),
  (2, '', false, -3, -1, 0.25, '2028-12-01', '1999-12-31 23:59:59+00', '{\"a\": []}'),
  (3, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
  (4, '007', true, 0, 0, -0.5, '2027-02-03', '2027-02-03 00:00:00+00', '{\"a\": [2]}');"

export PGTZ=Europe/Berlin
psql -qc "$create"
psql -qc '\copy items to psql-copy.csv csv header'
psql -qc '\copy items to psql-copy.tsv (header)'
psql -q --csv -c 'TABLE items' >psql-select.csv
psql -qAtc 'SELECT row_to_json(items) FROM items' >psql.jsonl

sqlite3 "$scratch/db" "$create"
sqlite3 -header -csv "$scratch/db" 'SELECT * FROM items' >sqlite.csv
sqlite3 -header -tabs "$scratch/db" 'SELECT * FROM items' >sqlite.tsv
sqlite3 -header -list -nullvalue NULL "$scratch/db" 'SELECT * FROM items' >sqlite-list.csv

# A spreadsheet has no long integers, and writes each cell as its locale shows it.
sqlite3 -header -csv "$scratch/db" "SELECT id, name, iif(is_on, 'TRUE', iif(is_on = 0, 'FALSE', NULL)) AS 'Is on',
  count, big, price, day, substr(at, 1, 19) AS at, data FROM items" >"$scratch/items.csv"
for each in en:US:44 de:DE:59; do
  IFS=: read -r language country separator <<<"$each"
  env "LC_ALL=${language}_$country.UTF-8" soffice "-env:UserInstallation=file://$scratch/$language" --headless \
    --infilter=CSV:44,34,76,1,2/2/5/2,1033,false,true \
    --convert-to "csv:Text - txt - csv (StarCalc):$separator,34,76" --outdir "$scratch/out" "$scratch/items.csv"
  mv "$scratch/out/items.csv" "calc-$language.csv"
done
