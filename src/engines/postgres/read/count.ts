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
  const query = { text: selects.join(' union all '), values: statement.values }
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
const sliceSql = ({ at, length }: KeySlice): string => `substring(key from ${at + 1} for ${length})`

/** Builds the SQL, and collects its parameters. `$1` and `$2` are the bounds of all ranges. */
class Statement {
  readonly values: string[] = []
  readonly #span: string

  constructor(from: Uint8Array, to: Uint8Array) {
    this.#span = `${this.#bytes(from)} <= ${this.#bytes(to)}`
  }

  /** Selects one row of `Totals`. Its column `version` is the index of the range, because `readFirstPage` needs one. */
  select(schema: string, { from, to, filters }: CountedRange, index: number): string {
    const only = (at: number): string => `filter (where matched = ${at})`
    const counts = filters.map((_, at) => `count(*) ${only(at)}`)
    const minimums = filters.map(({ minimumOf }, at) =>
      minimumOf === undefined
        ? `'${NONE}'`
        : `coalesce(min(encode(${sliceSql(minimumOf)}, 'hex') collate "C") ${only(at)}, '${NONE}')`,
    )
    const entries = filters.flatMap(({ listedBytes }, at) =>
      listedBytes === undefined
        ? []
        : `when ${at} then concat_ws(' ', ${at}, encode(key, 'hex'), encode(substring(value for ${listedBytes}), 'hex'), version)`,
    )
    const listed = entries.length === 0 ? 'null' : `string_agg(case matched ${entries.join(' ')} end, ',')`
    const cases = filters.map((filter, at) => `when ${this.#matches(filter)} then ${at}`)
    const header = filters.some(({ header }) => header?.length)
      ? `, substring(value for position('\\x0a'::bytea in substring(value for ${HEADER_BYTES_MAX}))) as header`
      : ''
    // `offset 0` keeps the planner from inlining a column, which would compute it again for each use.
    return `select '${index}' as version, concat_ws(',', ${counts.join()}) as counts,
        concat_ws(',', ${minimums.join()}) as minimums, ${listed} as listed
      from (select key, value, version, case ${cases.join(' ')} end as matched
        from (select key, value, version${header} from ${schema}.entry
          where key >= ${this.#bytes(from)} and key < ${this.#bytes(to)} and ${this.#span} and ${schema}.leads()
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
    return bounded(sliceSql(condition), condition, (bound) => this.#bytes(utf8(bound)))
  }

  #onHeader(condition: HeaderCondition): string[] {
    const after = utf8(condition.after)
    const position = `position(${this.#bytes(after)} in header)`
    const rest = `(encode(substring(header from ${position} + ${after.length} for ${HEADER_DIGITS_MAX}), 'escape') || 'x')`
    const number = `('0' || left(${rest}, -length(ltrim(${rest}, '0123456789'))))::bigint`
    return [
      `${position} > 0`,
      ...bounded(number, condition, (bound) => `${this.#parameter(String(bound))}::bigint`),
    ]
  }

  #bytes(bytes: Uint8Array): string {
    return `${this.#parameter(`\\x${hexOf(bytes)}`)}::bytea`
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
