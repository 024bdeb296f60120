import type { PoolConnection } from 'mysql2'
import { JudgedTexts } from '../../../replicas/judged-texts.ts'
import type { Position } from '../../../replicas/position.ts'
import { ReplicatedServers } from '../../../replicas/replicated-servers.ts'
import type { MariadbServer } from './mariadb-server.ts'
import { isReading } from './reading-statement.ts'
import { type Answer, ask, rowsOf, type Statement } from './statement.ts'

/** Cancelled by somebody, by the time limit of the server, or by that of the caller. */
const CANCELLED = new Set([
  'ER_QUERY_INTERRUPTED',
  'ER_STATEMENT_TIMEOUT',
  'ER_QUERY_TIMEOUT',
  'PROTOCOL_SEQUENCE_TIMEOUT',
])
/** A write on a server or connection that takes none. */
const READ_ONLY = new Set(['ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION', 'ER_OPTION_PREVENTS_STATEMENT'])
/** Errors of the server that end the connection. */
const ENDING = /^ER_(SERVER_SHUTDOWN|CONNECTION_KILLED|NORMAL_SHUTDOWN)$/
/** A wrong user, password or database. */
const REFUSAL = /^ER_(ACCESS_DENIED|DBACCESS_DENIED|BAD_DB)/

export class MariadbServers extends ReplicatedServers<PoolConnection, MariadbServer> {
  readonly dialect = this.all[0]!.dialect
  readonly #readings = new JudgedTexts(isReading)

  onlyReads(text: string): boolean {
    return this.#readings.of(text)
  }

  /** Answers on a replica that has all that this session knows of, or on the primary. */
  ask(statement: Statement): Promise<Answer> {
    return this.read<Answer>({
      run: (connection, done) => ask(connection, statement, done),
      mayWrite: () => mayCall(statement),
    })
  }

  protected isBroken(error: unknown): boolean {
    return isBroken(error)
  }

  protected isFinal(error: unknown): boolean {
    return CANCELLED.has(codeOf(error)) || isReadOnly(error)
  }

  protected isRefusal(error: unknown): boolean {
    return REFUSAL.test(codeOf(error))
  }

  async placeOf(connection: PoolConnection): Promise<bigint> {
    return this.dialect.readWritten((await rowsOf(connection, this.dialect.written))[0]!)
  }

  protected describe({ at }: Position) {
    return { position: String(at) }
  }

  protected async learnFrom(): Promise<void> {}
}

/** Only the server knows whether a function writes. */
export const mayCall = ({ text }: Statement): boolean => text.includes('(')

export const isReadOnly = (error: unknown): boolean => READ_ONLY.has(codeOf(error))

/** An error of the server leaves the connection as it was, but for those that end it; so does a mistake that mysql2 finds before it sends anything. */
export function isBroken(error: unknown): boolean {
  const { sqlState, fatal } = error as { readonly sqlState?: unknown; readonly fatal?: unknown }
  const code = codeOf(error)
  return (
    fatal === true || ENDING.test(code) || (typeof sqlState !== 'string' && /^(E[A-Z]|PROTOCOL_)/.test(code))
  )
}

const codeOf = (error: unknown): string => String((error as { readonly code?: unknown }).code ?? '')
