import {
  BUCKET_LENGTH,
  ID_DIGITS,
  ID_LENGTH,
  INVERTED_DIGITS,
  PAGE_MARK,
} from '../../../ports/key-value/outcome-page.ts'
import { bytesSql } from './change-marks.ts'

// The functions of `ports/key-value/outcome-page.ts` as SQL expressions. Ids, names and values are `bytea`.

export const isPageableSql = (id: string): string =>
  `(length(${id}) = ${ID_LENGTH} and btrim(${id}, '${ID_DIGITS}') = '')`

export const bucketSql = (id: string): string => `substring(${id} for ${BUCKET_LENGTH})`

export const isPageNameSql = (name: string): string =>
  `(substr(${name}, ${BUCKET_LENGTH + 1}, ${PAGE_MARK.length}) = ${bytesSql(PAGE_MARK)})`

/** An aggregate over the ids of one bucket. */
export function pageNameSql(id: string): string {
  const whole = `encode(${id}, 'escape') collate "C"`
  const boundOf = (some: string): string => `substr(${some}, ${BUCKET_LENGTH + 1})`
  const last = `translate(${boundOf(`max(${whole})`)}, '${ID_DIGITS}', '${INVERTED_DIGITS}')`
  return `${bucketSql(`decode(min(${whole}), 'escape')`)} || ${bytesSql(PAGE_MARK)} || decode(${last} || ${boundOf(`min(${whole})`)}, 'escape')`
}

/** An aggregate over the outcomes of a page. */
export const pageValueSql = (id: string, outcome: string): string =>
  `string_agg(${id} || ' '::bytea || ${outcome}, ${bytesSql('\n')})`

/** A query for the `id` and the `value` of each outcome in a page. It has no rows if `page` is null. */
export const decodePageSql = (schema: string, page: string): string =>
  `select convert_to(split_part(line, ' ', 1), 'UTF8') as id, convert_to(substr(line, strpos(line, ' ') + 1), 'UTF8') as value
            from unnest(string_to_array(${schema}.decode_text(${page}), chr(10))) as line where strpos(line, ' ') > ${ID_LENGTH}`
