import type { PoolClient, QueryConfig, QueryResult } from 'pg'

/** The arguments of pg's `query`, without the callback. */
export interface Statement {
  readonly text: string
  readonly config: string | QueryConfig
  readonly values: unknown[] | undefined
}

export type Callback = (error: Error | undefined, result?: QueryResult) => void

interface QueryArguments {
  readonly statement: Statement
  readonly callback: Callback | undefined
}

/** Normalizes the overloads of `query`: a string or an object, with optional values and an optional callback. */
export function readArguments(
  config: string | QueryConfig,
  values: unknown,
  callback: unknown,
): QueryArguments {
  if (config === null || config === undefined) throw new TypeError('query was called without a statement')
  const last = typeof values === 'function' ? values : typeof callback === 'function' ? callback : undefined
  return {
    statement: {
      text: String(typeof config === 'string' ? config : config.text),
      config,
      values: Array.isArray(values) ? values : undefined,
    },
    callback: last as Callback | undefined,
  }
}

export const send = (client: PoolClient, { config, values }: Statement): Promise<QueryResult> =>
  client.query(config as QueryConfig, values)

/** Passes the result to the callback if there is one, and otherwise returns the promise. */
export function promiseOrCallback(
  result: Promise<QueryResult>,
  callback: Callback | undefined,
): Promise<QueryResult> | undefined {
  if (callback === undefined) return result
  result.then(
    (value) => callback(undefined, value),
    (error: Error) => callback(error),
  )
  return undefined
}
