/** What the parts measure, and pass to the narrator. */
import type { Product } from './catalogue.ts'

export interface OrderList {
  readonly status: number
  /** The number of orders in the response. It is missing if the request failed. */
  readonly orders?: number
}

/** The customers who were found on each shard, by the shard's name. */
export type Customers = ReadonlyMap<string, readonly string[]>

/** The drivers return large and decimal numbers as strings. */
export interface Sales {
  readonly product: string
  readonly count: string | number
  readonly sum: string
}

/** The products that were found on each shard, by the shard's name. */
export type Placement = ReadonlyMap<string, readonly Product[]>

export interface QueryResult {
  readonly products: readonly Product[]
  /** The shards whose read counters rose during the query. */
  readonly asked: readonly string[]
}
