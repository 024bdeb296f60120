import { messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Connections } from './connections.ts'
import { explainPrivileges, isPrivilegeError } from './schema/migration.ts'

/**
 * Warns when a background statement fails with a permanent error. Repeated failures are not reported until the
 * statement has succeeded in between.
 */
export class FailureWarning {
  readonly #connections: Connections
  readonly #consequence: string
  #isFailing = false

  constructor(connections: Connections, consequence: string) {
    this.#connections = connections
    this.#consequence = consequence
  }

  get isFailing(): boolean {
    return this.#isFailing
  }

  succeeded(): void {
    this.#isFailing = false
  }

  failed(error: unknown): void {
    // Do not warn if the server is unavailable or the schema is unusable, because the application's own calls report
    // that.
    if (!this.#connections.isPrepared || (error instanceof DureError && error.retryable)) return
    if (this.#isFailing) return
    this.#isFailing = true
    const cause = error instanceof DureError ? (error.cause ?? error) : error
    // A role that may only read is meant to leave this work to the clients that write.
    if (this.#connections.isReader && isPrivilegeError(cause)) return
    const explained = explainPrivileges(cause, this.#connections.schemaName)
    const problem = messageOf(explained)
    this.#connections.warn({ event: 'background-statement-failed' }, `${this.#consequence}: ${problem}`)
  }
}
