import type { ProductAdded } from './catalogue.ts'
import { CUSTOMERS, type Visits } from './customer.ts'
import { type Cell, padding, table, wrap } from './layout.ts'
import type { Customers, OrderList, Placement, QueryResult, Sales } from './measurements.ts'
import { en, type Text } from './text-en.ts'
import { ko } from './text-ko.ts'

const MARGIN = '   '
const LABEL_WIDTH = 8
const INDENT = MARGIN + ' '.repeat(LABEL_WIDTH)

export type Language = 'en' | 'ko'
type Part = keyof Text['parts']

interface Delivery {
  readonly outbox: number
  readonly received: number
}

export const defaultLanguage = (): Language =>
  new Intl.Locale(Intl.DateTimeFormat().resolvedOptions().locale).language === 'ko' ? 'ko' : 'en'

/** Prints each part's plan, result and explanation. It explains an effect only if the measurements show it. */
export class Narrator {
  readonly #text: Text
  readonly #print: (line: string) => void
  #parts = 0

  constructor(language: Language = defaultLanguage(), print: (line: string) => void = console.log) {
    this.#text = { en, ko }[language]
    this.#print = print
  }

  introduce(kind: keyof Text['servers']): void {
    for (const paragraph of [this.#text.introduction, this.#text.servers[kind]])
      this.#paragraph('', paragraph)
  }

  begin<Name extends Part>(part: Name, ...values: Parameters<Text['parts'][Name]['plan']>): void {
    this.#heading(part)
    const plan = this.#text.parts[part].plan as (...values: unknown[]) => string
    this.#labelled('plan', plan(...values))
  }

  skip(part: Part): void {
    this.#heading(part)
    this.#paragraph(MARGIN, this.#text.skipped)
  }

  lag({ missing, replicas }: { readonly missing: number; readonly replicas: number }): void {
    const text = this.#text.parts.lag
    this.#labelled('result', this.#found(missing))
    this.#labelled('why', replicas === 0 ? this.#text.noReplica : missing === 0 ? text.noLag : text.why)
  }

  paused(orders: number): void {
    this.#labelled('after', this.#text.parts.lag.paused(orders))
  }

  sessions(seen: {
    readonly missing: number
    readonly replicas: number
    readonly replicaReads: number
  }): void {
    const { missing, replicas, replicaReads } = seen
    const text = this.#text.parts.sessions
    this.#labelled('result', this.#found(missing), text.reads(replicaReads, CUSTOMERS))
    this.#explainIf(missing === 0, replicas === 0 ? this.#text.noReplica : text.why)
  }

  partition(plain: OrderList, consistent: OrderList): void {
    const text = this.#text.parts.partition
    const describe = ({ status, orders }: OrderList): string =>
      orders === undefined ? text.failed(status) : text.listed(orders)
    this.#labelled('result', text.result(describe(plain), describe(consistent)))
    this.#explainIf(plain.orders === 0 && consistent.orders === undefined, text.why)
  }

  healed(): void {
    this.#labelled('after', this.#text.parts.partition.healed)
  }

  failover(seen: Visits & { readonly lost: number; readonly duplicates: number }): void {
    const text = this.#text.parts.failover
    const { missing, retries, lost, duplicates } = seen
    this.#labelled('result', text.retries(retries), this.#found(missing), text.stored(lost, duplicates))
    const why = [text.why, text.whyRetries(retries), text.crash].join(' ')
    this.#explainIf(missing === 0 && lost === 0 && duplicates === 0, why)
  }

  status(output: string): void {
    const text = this.#text.status
    this.#labelled('servers', text.command)
    this.#print('')
    for (const line of output.trimEnd().split('\n')) this.#print(wrap(INDENT, line))
    this.#paragraph(INDENT, text.legend)
  }

  shards(seen: { readonly missing: number; readonly before: Customers; readonly newest: string[] }): void {
    const text = this.#text.parts.shards
    const used = [...seen.before].filter(([, names]) => names.length > 0)
    const counts = used.map(([shard, names]) => text.count(shard, names.length))
    this.#labelled('result', this.#found(seen.missing), ...counts, text.newest(seen.newest))
    this.#explainIf(seen.missing === 0 && used.length > 1, text.why)
  }

  rebalance(seen: {
    readonly missing: number
    readonly before: Customers
    readonly after: Customers
    readonly sales: readonly Sales[]
  }): void {
    const text = this.#text.parts.rebalance
    const earlier = new Set([...seen.before.values()].flat())
    const shards = [...seen.after].map(([shard, names]) => {
      const had = new Set(seen.before.get(shard))
      const kept = names.filter((name) => had.has(name)).length
      const arrived = names.filter((name) => earlier.has(name)).length - kept
      return { shard, before: had.size, left: had.size - kept, arrived, after: names.length }
    })
    this.#labelled('result', this.#found(seen.missing))
    this.#table(
      text.moves,
      shards.map(({ shard, before, left, arrived, after }) => {
        const added = after - (before - left + arrived)
        return [shard, before, left, arrived, added, after]
      }),
    )
    this.#table(
      text.sales,
      seen.sales.map(({ product, count, sum }) => [product, Number(count), Number(sum)]),
    )
    const orders = seen.sales.reduce((sum, { count }) => sum + Number(count), 0)
    this.#paragraph(INDENT, text.orders(orders, 2 * CUSTOMERS))
    const onlyNewShardGained = shards.every(({ before, arrived }) => (before === 0) === arrived > 0)
    this.#explainIf(seen.missing === 0 && orders === 2 * CUSTOMERS && onlyNewShardGained, text.why)
  }

  categories(placement: Placement): void {
    const text = this.#text.parts.categories
    const shards = [...placement].map(([shard, products]) => ({
      shard,
      products: products.length,
      categories: [...new Set(products.map(({ category }) => category))].sort(),
    }))
    const all = shards.flatMap(({ categories }) => categories)
    const isWhole = new Set(all).size === all.length
    this.#labelled('result', isWhole ? text.whole(all.length) : text.split)
    this.#table(
      text.placement,
      shards.map(({ shard, products, categories }) => [shard, products, categories.join(', ')]),
    )
    this.#explainIf(isWhole, text.why)
  }

  event(before: Delivery, after: Delivery, events: readonly ProductAdded[]): void {
    const text = this.#text.parts.event
    this.#labelled('result', text.received)
    for (const event of events) this.#paragraph(INDENT, JSON.stringify(event))
    this.#table(text.delivery, [
      [text.beforeRelay, before.outbox, before.received],
      [text.afterRelay, after.outbox, after.received],
    ])
    this.#explainIf(before.outbox > 0 && after.outbox === 0 && after.received >= before.outbox, text.why)
  }

  search(inCategory: QueryResult, search: QueryResult, placement: Placement): void {
    const text = this.#text.parts.search
    const rowsOf = ({ products }: QueryResult): Cell[][] =>
      products.map(({ category, name, price }) => {
        const [shard] = [...placement].find(([, stored]) => stored.some((each) => each.name === name))!
        return [name, category, price, shard]
      })
    this.#labelled('result', text.categoryAsked(inCategory.asked, placement.size))
    this.#table({ titles: text.products.titles }, rowsOf(inCategory))
    this.#paragraph(INDENT, text.searchAsked(search.asked, placement.size))
    this.#table(text.products, rowsOf(search))
    this.#explainIf(inCategory.asked.length === 1 && search.asked.length === placement.size, text.why)
  }

  end(): void {
    this.#print('')
    this.#paragraph('', this.#text.end)
  }

  #found(missing: number): string {
    return missing === 0 ? this.#text.allFound(CUSTOMERS) : this.#text.notFound(missing, CUSTOMERS)
  }

  #explainIf(wasSeen: boolean, explanation: string): void {
    this.#labelled('why', wasSeen ? explanation : this.#text.unexpected)
  }

  #heading(part: Part): void {
    this.#print(`\n\n${++this.#parts}. ${this.#text.parts[part].title}`)
  }

  #labelled(name: keyof Text['labels'], ...sentences: readonly string[]): void {
    const label = this.#text.labels[name]
    this.#paragraph(MARGIN + label + padding(label, LABEL_WIDTH), sentences.join(' '))
  }

  #table({ titles, legend }: { readonly titles: string[]; readonly legend?: string }, rows: Cell[][]): void {
    this.#print('')
    for (const line of table(titles, rows)) this.#print(INDENT + line)
    if (legend !== undefined) this.#paragraph(INDENT, legend)
  }

  #paragraph(prefix: string, paragraph: string): void {
    this.#print(`\n${wrap(prefix, paragraph)}`)
  }
}
