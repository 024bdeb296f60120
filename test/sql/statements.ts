/** Statements on the table `noted`, classified by whether a replica may run them. Each of `writes` adds one row. */
export interface Statements {
  readonly reads: readonly string[]
  readonly others: readonly string[]
  readonly writes: readonly string[]
}

const reads = [
  'select 1',
  'SELECT * FROM noted;',
  '(select id from noted)',
  '/* insert */ select id from noted',
  '-- delete\nselect id from noted',
  "select 'update noted; drop'",
  'select count(*), max(id) from noted',
  'select lower(concat(id, value)) from noted',
  "select replace('a', 'a', 'b')",
  "select substring('abc' from 1 for 2)",
  'select coalesce(value, 0) from noted where id in (1, 2)',
  'select id from noted union select value from noted',
  'select rank() over (order by id) from noted',
  'select 1 from noted where exists (select 1 from noted)',
  'select a.id from noted a join noted b using (id)',
  'with few as (select id from noted) select * from few',
  'select case when id > 1 then (1) else (2) end from noted',
  'select cast(id as decimal(9, 2)) from noted',
  'select now()',
  'values (1)',
]
const others = [
  'select id from noted for update',
  'explain select id from noted',
  'update noted set value = 0',
  'delete from noted where id < 0 returning id',
  'create temporary table scratch (id int)',
]
const writes = [
  'insert into noted values (1, 1)',
  '/* select */ insert into noted values (2, 2)',
  'insert into noted select 3, 3',
  'insert into noted values (4, 4) returning id',
  'select note(5)',
  'select abs(note(6))',
]

export const onPostgres: Statements = {
  reads: [...reads, 'table noted', 'select $$delete$$'],
  others: [
    ...others,
    'select id from noted for key share',
    'select pg_advisory_xact_lock(1)',
    "select pg_notify('a', 'b')",
  ],
  writes: [
    ...writes,
    'with added as (insert into noted values (7, 7) returning id) select * from added',
    'select 1; insert into noted values (8, 8)',
    'begin; insert into noted values (9, 9); commit',
    "set local lock_timeout = '9s'; insert into noted values (10, 10)",
  ],
}

export const onMariadb: Statements = {
  reads: [...reads, '# update\nselect `id` from noted', 'select "delete"'],
  others: [
    ...others,
    'select id from noted lock in share mode',
    'select last_insert_id()',
    "select get_lock('a', 0)",
    'select @one := 1',
    'select sql_calc_found_rows id from noted',
  ],
  writes: [...writes, 'replace into noted values (7, 7)', 'do note(8)'],
}
