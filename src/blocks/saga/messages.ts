import { toJson } from '../../foundation/json/to-json.ts'
import { checkGivenIdempotencyKey } from '../../ports/key-value/validation.ts'
import { checkMessageName, type Message } from './storage/inbox.ts'

/** Validates a message, and copies its data. */
export function newMessage(name: string, data: unknown, idempotencyKey: string | undefined): Message {
  checkMessageName(name)
  if (idempotencyKey !== undefined) checkGivenIdempotencyKey(idempotencyKey)
  return { name, data: data === undefined ? undefined : (JSON.parse(toJson(data)) as unknown) }
}
