import type { PoolClient, QueryConfig, QueryResult } from 'pg'
import { copyValues } from '../../../replicas/copy-values.ts'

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
      config: typeof config === 'string' ? config : copyConfig(config),
      values: Array.isArray(values) ? copyValues(values) : undefined,
    },
    callback: last as Callback | undefined,
  }
}

/** Older releases of pg store the callback on the object that they get. `text` and `name` may be inherited getters. */
function copyConfig(config: QueryConfig): QueryConfig {
  const { text, name, values } = config
  return { ...config, text, name, values: copyValues(values), callback: undefined } as QueryConfig
}

/** Whether pg sends the statement with the simple protocol, in which a query may hold several statements. */
export function isSimple({ config, values }: Statement): boolean {
  if (typeof config === 'string') return !values?.length
  return !(values ?? config.values)?.length && !config.name
}

export const withText = ({ config }: Statement, text: string): Statement => ({
  text,
  config: typeof config === 'string' ? text : { ...config, text },
  values: undefined,
})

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
