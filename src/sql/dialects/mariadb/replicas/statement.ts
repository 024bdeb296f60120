import type { Connection, FieldPacket, ResultSetHeader, RowDataPacket } from 'mysql2'
import { copyValues } from '../../../replicas/copy-values.ts'
import type { Done } from '../../../replicas/pooled-server.ts'
import type { Row } from '../../../replicas/probe.ts'

export type Rows = readonly Row[]
export type Callback = (error: Error | null, rows?: unknown, fields?: unknown) => void

/** The arguments of mysql2's `query` or `execute`, without the callback. */
export interface Statement {
  readonly method: 'query' | 'execute'
  readonly text: string
  readonly options: string | object
  readonly values: unknown
}

export interface StatementResult {
  readonly rows: unknown
  readonly fields: unknown
}

/** Normalizes the overloads: a string or an object, with optional values and an optional callback. */
export function readArguments(
  method: Statement['method'],
  options: string | { readonly sql: string },
  values: unknown,
  callback: unknown,
): { readonly statement: Statement; readonly callback: Callback | undefined } {
  if (options === null || options === undefined)
    throw new TypeError(`${method} was called without a statement`)
  const text = String(typeof options === 'string' ? options : options.sql)
  const found = typeof values === 'function' ? values : typeof callback === 'function' ? callback : undefined
  return {
    statement: {
      method,
      text,
      options: typeof options === 'string' ? options : copyValues(options),
      values: typeof values === 'function' ? undefined : copyValues(values),
    },
    callback: found as Callback | undefined,
  }
}

export function sendWithCallback(
  connection: Connection,
  { method, options, values }: Statement,
  done: Done<StatementResult>,
): void {
  const onResult = (error: Error | null, rows: unknown, fields: FieldPacket[]) =>
    error ? done(error) : done(undefined, { rows, fields })
  // Cast the method, because its types declare each overload separately and this forwards whichever one was used.
  const send = connection[method] as (...given: unknown[]) => unknown
  try {
    if (values === undefined) send.call(connection, options, onResult)
    else send.call(connection, options, values, onResult)
  } catch (error) {
    // mysql2 throws synchronously for errors that it detects before sending.
    done(error)
  }
}

export const send = (connection: Connection, statement: Statement): Promise<StatementResult> =>
  new Promise((resolve, reject) => {
    sendWithCallback(connection, statement, (error, result) =>
      result === undefined ? reject(error) : resolve(result),
    )
  })

/** Options for Dure's own statements, which read columns by name whatever row format the pool has. */
export const PLAIN_ROWS = { rowsAsArray: false, nestTables: false } as const

/** Runs one of Dure's own statements and returns its rows. */
export const rowsOf = async (connection: Connection, text: string): Promise<Rows> =>
  (
    await send(connection, {
      method: 'query',
      text,
      options: { sql: text, ...PLAIN_ROWS },
      values: undefined,
    })
  ).rows as RowDataPacket[]

/** The result header of a statement that returns no rows. */
export const headerOf = ({ rows }: StatementResult): ResultSetHeader | undefined =>
  Array.isArray(rows) ? undefined : (rows as ResultSetHeader)
