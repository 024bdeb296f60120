import { assert } from '../../foundation/assert.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { joinAttempt } from '../transaction/attempt.ts'
import { write } from '../transaction/creations.ts'
import type { Changes, WriteSet } from '../transaction/participant.ts'
import type { Tx } from '../transaction/tx.ts'
import { newMessage } from './messages.ts'
import { checkSagaId } from './storage/saga-rows.ts'
import { sendMessage } from './storage/send-message.ts'

/** The error of `run.ask` if the run continues, but will not reply. */
export class QuestionRefused extends DureError {}

interface AddressedMessage {
  readonly saga: string
  readonly id: string
  readonly name: string
  readonly data?: unknown
  readonly idempotencyKey?: string | undefined
}

/**
 * Sends a message to a saga if and only if the transaction commits. The transaction must not be part of an SQL
 * transaction.
 */
export function sendInTransaction(
  context: BlockContext,
  tx: Tx,
  { saga, id, name, data, idempotencyKey: key }: AddressedMessage,
  call: CallOptions,
): void {
  checkSagaId(id)
  const message = newMessage(name, data, key)
  const messages = joinAttempt(tx, { kind: 'saga', name: saga, store: context.store }).writeSet(Messages)
  messages.add(`${saga}/${id}`, async (changes) => {
    // Add the message's comparisons and writes to the transaction, which then runs again if the saga changes before the
    // commit.
    const commit = ({ comparisons, operations }: Changes): boolean => {
      changes.comparisons.push(...comparisons)
      for (const operation of operations) write(changes, operation)
      return true
    }
    await sendMessage(context, saga, id, message, {
      ...call,
      key,
      hasTimestamp: true,
      mustArrive: true,
      commit,
    })
  })
}

class Messages implements WriteSet {
  readonly #sendsBySaga = new Map<string, (changes: Changes) => Promise<void>>()

  add(saga: string, send: (changes: Changes) => Promise<void>): void {
    // Allow one message per saga in a transaction. Each message rewrites the saga's inbox as it was read, so a second
    // one would replace the first.
    if (this.#sendsBySaga.has(saga))
      refuseArgument(`the commit has two messages for the saga ${saga}`, 'send the second one afterwards')
    this.#sendsBySaga.set(saga, send)
  }

  async addTo(changes: Changes): Promise<void> {
    await Promise.all([...this.#sendsBySaga.values()].map((send) => send(changes)))
  }

  async toStaged(): Promise<never> {
    assert(false, 'a message is never sent in an SQL transaction')
  }
}
