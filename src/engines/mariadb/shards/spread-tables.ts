import { DureError } from '../../../foundation/errors.ts'
import { checkTablesNamed, type ShardTables } from '../../outside/shards/shard-options.ts'
import { OUR_TABLES } from './shard-schema.ts'

/** Sends a statement of a move. Every value of its rows is a text, or null. */
export type Ask = (
  text: string,
) => Promise<readonly Readonly<Record<string, string | null>>[] & { readonly affectedRows?: number }>

export interface SpreadTable {
  readonly name: string
  /** Quoted. */
  readonly key: string
  /** Writes an id as a value that an index of the key can look up. */
  readonly literalOf: (id: string) => string
  /** Quoted, and without those that MariaDB computes. */
  readonly columns: string
  /** An expression that gives a row as the values of an insert, or null if that is too long for the server. */
  readonly content: string
  /** What must be the same on both shards. */
  readonly shape: string
}

export const quoted = (name: string): string => `\`${name.replaceAll('`', '``')}\``
export const hexOf = (text: string): string => `x'${Buffer.from(text).toString('hex')}'`

const INTEGER = /^(tiny|small|medium|big)?int$/

/** For each type an expression whose text, read by an insert, is the same value. */
const WRITERS: readonly (readonly [RegExp, (column: string) => string])[] = [
  [/^((tiny|small|medium|big)?int|decimal|year)$/, (column) => column],
  // The text of a float has six digits only.
  [/^(float|double)$/, (column) => `concat('''', cast(${column} as double), '''')`],
  [/^(bit|enum|set)$/, (column) => `cast(${column} + 0 as unsigned)`],
  [/^(date|time|datetime|timestamp|uuid|inet4|inet6)$/, (column) => `concat('''', ${column}, '''')`],
  [
    /^((var)?(char|binary)|(tiny|medium|long)?(text|blob)|geometry(collection)?|(multi)?(point|linestring|polygon))$/,
    (column) => `concat('x''', hex(${column}), '''')`,
  ],
]

function refuse(found: string): never {
  throw new DureError('invalid', found)
}

/** Those that are spread. Every table must be named, and be the same on both sides. */
export async function readTables(from: Ask, to: Ask, tables: ShardTables): Promise<readonly SpreadTable[]> {
  const [spread, there] = [await readSpread(from, tables), await readSpread(to, tables)]
  for (const [i, { name, shape }] of spread.entries()) {
    if (shape !== there[i]!.shape)
      refuse(`${name} has other columns on the two shards: ${shape}; ${there[i]!.shape}`)
  }
  return spread
}

async function readSpread(ask: Ask, tables: ShardTables): Promise<readonly SpreadTable[]> {
  const found =
    await ask(`select table_name as name, table_type as type, engine from information_schema.tables
    where table_schema = database() and table_type in ('BASE TABLE', 'SYSTEM VERSIONED')`)
  checkTablesNamed(
    tables,
    found.map(({ name }) => name!).filter((name) => !OUR_TABLES.test(name)),
  )
  const all =
    await ask(`select table_name as owner, column_name as name, data_type as type, column_type as whole, collation_name as collated, is_generated as computed
    from information_schema.columns where table_schema = database() order by ordinal_position`)
  return Object.entries(tables).flatMap(([name, key]) => {
    if (key === null) return []
    const { type, engine } = found.find((each) => each.name === name)!
    if (engine !== 'InnoDB')
      refuse(`${name} is a table of ${engine}, and a move needs transactions: alter it to InnoDB`)
    if (type !== 'BASE TABLE')
      refuse(`${name} is system-versioned, and its history can't move: drop the versioning`)
    const columns = all.filter(({ owner }) => owner === name)
    const by =
      columns.find((each) => each.name!.toLowerCase() === key.toLowerCase()) ??
      refuse(`${name} has no column ${key}`)
    const isInteger = INTEGER.test(by.type!) && !by.whole!.includes('zerofill')
    if (!isInteger && !/^((var)?char|uuid)$/.test(by.type!))
      refuse(
        `${name} is spread by ${key}, which is ${by.whole}: an id must be an integer, a char, a varchar or a uuid`,
      )
    const stored = columns.filter(({ computed }) => computed === 'NEVER')
    const values = stored.map((column) => {
      const write =
        WRITERS.find(([types]) => types.test(column.type!))?.[1] ??
        refuse(
          `${name}.${column.name} is ${column.whole}, which can't be copied exactly: give it another type`,
        )
      return `if(${quoted(column.name!)} is null, 'null', concat(${write(quoted(column.name!))}))`
    })
    return {
      name,
      key: quoted(key),
      literalOf: (id: string) => (isInteger ? id : `_utf8mb4 ${hexOf(id)}`),
      columns: stored.map((column) => quoted(column.name!)).join(),
      content: `concat('(', ${values.join(", ',', ")}, ')')`,
      shape: columns.map((each) => [each.name, each.whole, each.collated ?? []].flat().join(' ')).join(', '),
    }
  })
}
