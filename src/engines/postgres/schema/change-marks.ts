import { INDEX_KEYSPACE } from '../../../ports/key-value/change-marks.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { fragment } from './fragment.ts'

/**
 * Returns an SQL expression for `text` as bytea. It uses hexadecimal, which does not depend on the server's string
 * settings.
 */
export const bytesSql = (text: string): string => `decode('${Buffer.from(text).toString('hex')}', 'hex')`

/**
 * Returns an SQL condition that is true for Dure's internal keys, which start with `+` and never have secondary
 * indexes.
 */
export const isReservedSql = (key: string): string => `get_byte(${key}, 0) = ${'+'.charCodeAt(0)}`

/**
 * Returns the part of the SQL function `apply_requests` that writes change marks. A change mark flags a row for reindexing when
 * a commit wrote the row without updating its secondary indexes (`ports/key-value/change-marks.ts`).
 *
 * It uses the SQL variables `at_commit` (the commit's number), `operation_keys` (its keys) and `place` (its number of
 * changes). `tracked` and `untracked` cache which keyspaces have indexes, so each keyspace is looked up once per batch.
 */
export const changeMarksSql = (schema: string): string => fragment`
-- Internal keys need no marks, but may invalidate the cache.
if ${bytesSql('+')} > any(operation_keys) or ${bytesSql(',')} <= any(operation_keys) or tracked || untracked <> '{}' then
  ${markEachKeySql(schema)}
end if;`

const markEachKeySql = (schema: string): string => fragment`
declare
  packed_sizes constant int[] := case when operation_keys <> '{}' then (request->>'sizes')::int[] end;
  part_key bytea;
  keyspace_prefix bytea;
  index_prefix bytea;
begin
  for i in 1 .. cardinality(operation_keys) loop
    part_key := operation_keys[i];
    if ${isReservedSql('part_key')} then
      if substring(part_key from length(part_key) - 4) = ${bytesSql('\0defs')} then
        tracked := '{}';
        untracked := '{}';
      end if;
      continue;
    end if;
    keyspace_prefix := substring(part_key for position(${bytesSql('\0')} in part_key));
    continue when keyspace_prefix = any(untracked) or length(keyspace_prefix) < 2;
    index_prefix := ${bytesSql(`${INDEX_KEYSPACE}\0`)} || keyspace_prefix;
    if keyspace_prefix <> all(tracked) then
      if not exists (select from ${schema}.entry where key = index_prefix || ${bytesSql('defs')}) then
        untracked := array_append(untracked, keyspace_prefix);
        continue;
      end if;
      tracked := array_append(tracked, keyspace_prefix);
    end if;
    part_key := substring(part_key from length(keyspace_prefix) + 1);
    continue when index_prefix || ${bytesSql('row\0')} || part_key = any(operation_keys);
    continue when coalesce(packed_sizes[i] < 0, request->'operations'->(i - 1)->>'kind' = 'delete') and not existed[i];
    index_prefix := index_prefix || ${bytesSql('dirty\0')};
    part_key := case when length(index_prefix) + length(part_key) > ${limits.keyBytesMax} then index_prefix else index_prefix || part_key end;
    continue when part_key = any(operation_keys);
    -- Long keys share one mark, which must be written once.
    operation_keys := array_append(operation_keys, part_key);
    insert into ${schema}.entry values (part_key, '', at_commit)
      on conflict (key) do update set value = excluded.value, version = excluded.version, due = null, lease = null;
    place := place + 1;
    changes := array_append(changes, (at_commit, place, part_key, '', null, null)::${schema}.change);
  end loop;
end;`
