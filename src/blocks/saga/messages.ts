import { toJson } from '../../foundation/json/to-json.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkGivenIdempotencyKey } from '../../ports/key-value/validation.ts'
import { checkMessageName, type Message } from './storage/inbox.ts'

/** Validates a message, and copies its data. */
export function newMessage(name: string, data: unknown, idempotencyKey: string | undefined): Message {
  checkMessageName(name)
  if (idempotencyKey !== undefined) checkGivenIdempotencyKey(idempotencyKey)
  return { name, data: data === undefined ? undefined : (JSON.parse(toJson(data)) as unknown) }
}

export const refuseNotRunning = (saga: string, id: string): never =>
  refuseArgument(
    `the saga ${saga}/${id} is not running`,
    'start it before you send a message; a saga that has ended receives no messages',
  )
