import type { SeededRandom } from '../../../../src/runtime/seeded-random.ts'
import { FLAVORS } from '../../../../src/sql/dialects/mariadb/flavor.ts'
import type { MergeOptions } from '../../../../src/sql/shards/shard-options.ts'
import { tested } from '../../../support/servers/tested-server.ts'

export const TABLES = { products: null, customers: 'id', orders: 'customer' }

/** Views with the columns of a table. Each is created on every database. */
export const VIEWS = {
  some_products: 'select * from products where n > 1',
  some_orders: 'select * from orders where n > 1',
  first_orders: 'select * from orders order by id limit 9',
}

/** Each column's type and values. Many values are equal to the server but spelled differently, or the reverse. */
export function columnsOf(isPostgres: boolean): Record<string, readonly [type: string, ...values: string[]]> {
  const words = ['tea', 'Tea', 'tea ', 'tea\t', 'ä', '😀', '']
  const times = ['.000001', '.000002', '.0011', ''].map((fraction) => `2030-01-01 00:00:00${fraction}`)
  return {
    n: ['int', '1', '2', '3', '4'],
    amount: ['decimal(22, 2)', '-0.25', '9', '10', '12345678901234567890.01'],
    word: ['varchar(9)', ...words],
    code: ['char(5)', ...words],
    seen: [isPostgres ? 'timestamptz' : 'datetime(6)', ...times],
    ...(isPostgres && {
      due: ['date', 'infinity', '-infinity', '2030-01-01'],
      mail: ['citext', ...words],
      span: ['interval', '1 day', '24 hours'],
      mood: ['mood', 'sad', 'glad'],
      note: ['jsonb', 'null', '1', '1.0', '"1"'],
      // The tests run in New York's time zone, which skips 02:30 on this day.
      wall: ['timestamp', '2030-03-10 02:30', '2030-03-10 03:10', '2030-03-10 03:30'],
    }),
  }
}

/** A valid statement, which may or may not be mergeable. An ordered one is ordered by all its plain columns. */
export function randomSearch(
  random: SeededRandom,
  isPostgres: boolean,
): { text: string; options: MergeOptions } {
  const keys = new Map<string, string>()
  const source = (alias: string): string => {
    const [table, key] = random.pick(Object.entries(TABLES))
    keys.set(alias, key ?? 'id')
    const swapped = `(select id as customer, customer as id, ${Object.keys(columnsOf(isPostgres))} from ${table})`
    const view = random.pick(Object.keys(VIEWS))
    if (view.endsWith(table) && random.chance(0.4)) return `${view} ${alias}`
    return `${random.pick([table, table, table, table, `(select * from ${table} where n > 1)`, swapped])} ${alias}`
  }
  const joinColumn = (alias: string) =>
    `${alias}.${random.chance(0.85) ? keys.get(alias) : random.pick(['id', 'customer', 'n'])}`
  const condition = (one: string, other: string): string => {
    const equal = `${joinColumn(one)} = ${joinColumn(other)}`
    if (random.chance(0.6)) return equal
    return random.pick([
      `(${equal} and ${one}.n between 2 and 3)`,
      `${equal} and ${one}.n > 1 or ${other}.n = 1`,
      `not ${equal}`,
      `(${joinColumn(one)}, ${one}.n) = (${joinColumn(other)}, ${other}.n)`,
      `${joinColumn(one)} = 3 and (${joinColumn(other)}) = ${random.integer(3, 4)}`,
      `${equal} and ${isPostgres ? `${one}.word || 'x' <> 'teax'` : `${one}.n > 1 || ${other}.n = 1`}`,
      `${equal} + 1`,
      `case when ${one}.n > 0 and ${equal} and true then false else true end`,
    ])
  }
  const aliases = ['x']
  const any = () => random.pick(aliases)
  let from = source('x')
  for (const alias of ['y', 'z'].slice(0, random.pick([0, 0, 1, 1, 2]))) {
    const kind = random.pick(['inner', 'left', 'left outer', 'right', 'cross', isPostgres ? 'full' : ''])
    from += ` ${kind} join ${source(alias)}`
    if (kind === 'full') from += ` on ${joinColumn(alias)} = ${joinColumn(any())}`
    else if (kind !== 'cross') from += ` on (${condition(alias, any())})`
    if (kind !== 'cross' && random.chance(0.15)) from += ` and (${condition(any(), any())})`
    aliases.push(alias)
  }
  const [inner, not] = [source('s'), random.pick(['', 'not'])]
  const lookup = () =>
    `${joinColumn(any())} ${random.pick(['in', 'not in', '= any'])} (select ${joinColumn('s')} from ${inner})`
  const where = random.pick([
    'true',
    'true',
    `${any()}.n is ${not} null`,
    condition(any(), any()),
    `${not} exists (select 1 from ${inner} where ${condition('s', any())})`,
    lookup(),
    `${any()}.n = 1 or ${not} (${lookup()})`,
    `${any()}.n ${random.pick(['> 1', 'in (1, 2)', '= 1 is not true', `= ${any()}.n`])}`,
  ])

  const collation = isPostgres ? 'collate "C"' : `collate ${FLAVORS[tested.kind].exactCollation}`
  const columns = Array.from({ length: random.integer(0, 2) }, (_, i) => {
    const column = random.pick(Object.keys(columnsOf(isPostgres)))
    const isCollated = /word|code/.test(column) && random.chance(0.8)
    const plain = `${any()}.${column}`
    const selected = `${plain} ${isCollated && !isPostgres ? collation : ''} as c${i}`
    const sorted = isCollated && isPostgres ? `${plain} ${collation}` : `c${i}`
    return { name: `c${i}`, selected, sorted, direction: random.pick(['asc', 'desc']) }
  })
  const form = columns.length === 0 ? 'aggregate' : random.pick(['rows', 'rows', 'distinct', 'aggregate'])
  // The id makes the order of equal dates visible.
  if (form === 'rows')
    columns.push({ name: 'last', selected: 'x.id as last', sorted: 'last', direction: 'asc' })
  const [aggregate, how] = random.pick([
    ['count(*)', 'sum'],
    [`count(${any()}.n)`, 'sum'],
    [`sum(${any()}.amount)`, 'sum'],
    [`sum(coalesce(${any()}.n, 1))`, 'sum'],
    [`sum(coalesce(${any()}.n, 0))`, 'sum'],
    [`sum(${any()}.n * ${any()}.id)`, 'sum'],
    [`sum(case when ${any()}.n > 1 then ${any()}.${random.pick(['id', 'amount'])} else 0 end)`, 'sum'],
    [`min(${any()}.seen)`, 'min'],
    [`max(${any()}.n)`, 'max'],
  ] as const)
  const list = [
    ...columns.map(({ selected }) => selected),
    ...(form === 'aggregate' ? [`${aggregate} as total`] : []),
  ]
  let text = `select ${form === 'distinct' ? 'distinct' : ''} ${list} from ${from} where ${where}`
  if (form === 'aggregate' && columns.length > 0) text += ` group by ${columns.map((_, i) => i + 1)}`
  const options: MergeOptions =
    form === 'aggregate'
      ? { combine: { total: how } }
      : form === 'distinct' || random.chance(0.05)
        ? { combine: {} }
        : {}
  if (form === 'distinct' || columns.length === 0 || random.chance(0.4)) return { text, options }
  text += ` order by ${columns.map(({ sorted, direction }) => `${sorted} ${direction}`)}`
  const orderBy = columns.map(({ name, direction }) => `${name} ${direction}`).join()
  if (random.chance(0.6)) return { text, options: { ...options, orderBy } }
  const limit = random.integer(0, 8)
  return { text: `${text} limit ${limit}`, options: { ...options, orderBy, limit } }
}
