import { compareBytes, utf8 } from '../../../foundation/bytes.ts'
import type {
  CountedRange,
  CountResult,
  HeaderCondition,
  KeyCondition,
  KeySlice,
  RowFilter,
} from '../../../ports/key-value/count.ts'
import { HEADER_BYTES_MAX, HEADER_DIGITS_MAX, spanOf } from '../../../ports/key-value/row-counter.ts'
import type { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { bytesOfHex, hexOf, storedRow } from '../entry-row.ts'
import { isReadableSql } from '../schema/format.ts'
import type { Writes } from '../write/writes.ts'
import { readFirstPage } from './first-page.ts'

/** Counts in one statement, and so in one snapshot. The caller must have validated the ranges. */
export async function countInSql(
  sources: { readonly connections: Connections; readonly writes: Writes },
  call: Call,
  ranges: readonly CountedRange[],
  isStrong: boolean,
): Promise<CountResult> {
  const { schema } = sources.connections
  const { from, to } = spanOf(ranges)
  const statement = new Statement(from, to)
  const selects = ranges.map((range, at) => statement.select(schema, range, at))
  const query = {
    text: `select * from (${selects.join(' union all ')}) as totals where $1::text <= $2::text collate "C"`,
    values: statement.values,
  }
  const found = await (isStrong
    ? readFirstPage(sources, call, query)
    : sources.connections.query(call, query))
  return ranges.map(({ filters }, range) => {
    const { counts, minimums, listed } = found.find(
      (row) => row.version === String(range),
    ) as unknown as Totals
    const entries = (listed?.split(',') ?? []).map((entry) => entry.split(' '))
    return filters.map((_, filter) => ({
      count: Number(counts.split(',')[filter]),
      minimum: minimumOf(minimums.split(',')[filter]!),
      rows: entries
        .filter(([of]) => of === String(filter))
        .map(([, hexkey, hexvalue, version]) => storedRow({ hexkey, hexvalue, version }))
        .sort((left, right) => compareBytes(left.key, right.key)),
    }))
  })
}

/** The result for one range. Each column is a list with commas. */
interface Totals {
  readonly counts: string
  readonly minimums: string
  readonly listed: string | null
}

const NONE = '-'
const minimumOf = (hex: string): Uint8Array | undefined => (hex === NONE ? undefined : bytesOfHex(hex))
const literalOf = (bytes: Uint8Array): string => `\\x${hexOf(bytes)}`
const sliceName = ({ at, length }: KeySlice): string => `key_${at}_${length}`

/** The columns that the filters need besides those of the table. Each is computed once for a row. */
function derivedColumns(filters: readonly RowFilter[]): Map<string, string> {
  const columns = new Map<string, string>()
  for (const { key = [], header, minimumOf } of filters) {
    for (const slice of minimumOf ? [...key, minimumOf] : key)
      columns.set(sliceName(slice), `substring(key from ${slice.at + 1} for ${slice.length})`)
    if (header?.length)
      columns.set(
        'header',
        `substring(value for position('\\x0a'::bytea in substring(value for ${HEADER_BYTES_MAX})))`,
      )
  }
  return columns
}

/** Builds the SQL, and collects its parameters. `$1` and `$2` are the bounds of all ranges, for `readFirstPage`. */
class Statement {
  readonly values: string[]

  constructor(from: Uint8Array, to: Uint8Array) {
    this.values = [from, to].map(literalOf)
  }

  /** Selects one row of `Totals`. Its column `version` is the index of the range, because `readFirstPage` needs one. */
  select(schema: string, { from, to, filters }: CountedRange, index: number): string {
    const only = (at: number): string => `filter (where matched = ${at})`
    const counts = filters.map((_, at) => `count(*) ${only(at)}`)
    const minimums = filters.map(({ minimumOf }, at) =>
      minimumOf === undefined
        ? `'${NONE}'`
        : `coalesce(min(encode(${sliceName(minimumOf)}, 'hex') collate "C") ${only(at)}, '${NONE}')`,
    )
    const entries = filters.flatMap(({ listedBytes }, at) =>
      listedBytes === undefined
        ? []
        : `when ${at} then concat_ws(' ', ${at}, encode(key, 'hex'), encode(substring(value for ${listedBytes}), 'hex'), version)`,
    )
    const listed = entries.length === 0 ? 'null' : `string_agg(case matched ${entries.join(' ')} end, ',')`
    const cases = filters.map((filter, at) => `when ${this.#matches(filter)} then ${at}`)
    const derived = [...derivedColumns(filters)].map(([name, sql]) => `, ${sql} as ${name}`).join('')
    // `offset 0` keeps the planner from inlining a column, which would compute it again for each use.
    return `select '${index}' as version, concat_ws(',', ${counts.join()}) as counts,
        concat_ws(',', ${minimums.join()}) as minimums, ${listed} as listed
      from (select *, case ${cases.join(' ')} end as matched
        from (select key, value, version${derived} from ${schema}.entry
          where key >= ${this.#bytes(from)} and key < ${this.#bytes(to)} and ${isReadableSql(schema)}
          offset 0) as found offset 0) as classified`
  }

  #matches({ key = [], header = [] }: RowFilter): string {
    const conditions = [
      ...key.flatMap((each) => this.#onKey(each)),
      ...header.flatMap((each) => this.#onHeader(each)),
    ]
    return conditions.join(' and ') || 'true'
  }

  #onKey(condition: KeyCondition): string[] {
    return bounded(sliceName(condition), condition, (bound) => this.#bytes(utf8(bound)))
  }

  #onHeader(condition: HeaderCondition): string[] {
    const after = utf8(condition.after)
    const position = `position(${this.#bytes(after)} in header)`
    const start = `${position} + ${after.length}`
    // The final `x` keeps btrim from trimming the end.
    const rest = `(substring(header from ${start} for ${HEADER_DIGITS_MAX}) || 'x'::bytea)`
    const digits = `substring(${rest} for length(${rest}) - length(btrim(${rest}, '0123456789'::bytea)))`
    const number = `encode('0'::bytea || ${digits}, 'escape')::bigint`
    return [
      `${position} > 0`,
      ...bounded(number, condition, (bound) => `${this.#parameter(String(bound))}::bigint`),
    ]
  }

  #bytes(bytes: Uint8Array): string {
    return `${this.#parameter(literalOf(bytes))}::bytea`
  }

  #parameter(value: string): string {
    return `$${this.values.push(value)}::text`
  }
}

function bounded<Bound>(
  expression: string,
  { from, to }: { readonly from?: Bound; readonly to?: Bound },
  sqlOf: (bound: Bound) => string,
): string[] {
  return [
    ...(from === undefined ? [] : [`${expression} >= ${sqlOf(from)}`]),
    ...(to === undefined ? [] : [`${expression} < ${sqlOf(to)}`]),
  ]
}
