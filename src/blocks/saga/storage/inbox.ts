import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Comparison, Operation, Stored } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { DATA_BYTES_MAX, readRecord, rowKey } from './saga-rows.ts'

/** Later ones with a key that was forgotten would be taken for new. */
const KEYS_MAX = 1_000

export interface Message {
  readonly name: string
  /** Decoded JSON that the sender cannot reach. */
  readonly data?: unknown
  /** By the sender's clock. A message without it meets every deadline. */
  readonly sentAt?: number | undefined
}

/** What others have told a saga, and it has not taken yet: one row, which every message and the saga itself change by its version. */
export interface Inbox {
  readonly messages: readonly Message[]
  /** Of the last messages that had a key, taken or not. */
  readonly keys: readonly string[]
  /** Why it is to end and to undo what it did. */
  readonly cancel?: string
}

/** Room for those that tell of the ends of other sagas, however many others wait. */
const ENDS_BYTES_MAX = 40_000

/** By which a saga hears that one that it called has ended. Nobody can send a message with such a name. */
export const endMessage = (step: string): string => `\0${step}`

/** In place of an end that is too large for a message: it is read where it is kept. */
export const endReference = { isKept: true } as const

export const isEndReference = (data: unknown): boolean =>
  (data as { isKept?: unknown } | undefined)?.isKept === true

const empty: Inbox = { messages: [], keys: [] }

export interface StoredInbox extends Comparison {
  readonly inbox: Inbox
}

export const emptyInbox = (saga: string, id: string): StoredInbox => ({
  key: rowKey(saga, 'in', id),
  version: absent,
  inbox: empty,
})

const isInbox = ({ messages, keys }: Inbox): boolean =>
  Array.isArray(keys) && messages.every(({ name }) => typeof name === 'string')

export function readInbox(saga: string, id: string, stored: Stored): StoredInbox {
  const inbox = stored.exists ? readRecord<Inbox>(stored, `the messages of ${saga}/${id}`, isInbox) : empty
  return { key: rowKey(saga, 'in', id), version: stored.version, inbox }
}

export const putInbox = ({ key }: Comparison, inbox: Inbox): Operation => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify(inbox)),
})

/** Undefined when a message with the key was there before. */
export function withMessage(
  inbox: Inbox,
  message: Message,
  key: string | undefined,
  saga: string,
): Inbox | undefined {
  if (key !== undefined && inbox.keys.includes(key)) return undefined
  const next: Inbox = {
    ...inbox,
    messages: [...inbox.messages, message],
    keys: key === undefined ? inbox.keys : [...inbox.keys, key].slice(-KEYS_MAX),
  }
  const sizeBytes = Buffer.byteLength(JSON.stringify(next))
  if (sizeBytes <= DATA_BYTES_MAX + (message.name.startsWith('\0') ? ENDS_BYTES_MAX : 0)) return next
  if (inbox.messages.length === 0) {
    return refuseArgument(
      `the message has ${sizeBytes} bytes`,
      `at most ${DATA_BYTES_MAX} are accepted: store it elsewhere, and send its key`,
    )
  }
  throw new DureError(
    'overloaded',
    `${saga} has ${inbox.messages.length} messages that it has not taken, and no room for another one: send it later`,
    { retryable: true },
  )
}

export function withoutMessage(inbox: Inbox, message: Message): Inbox {
  return { ...inbox, messages: inbox.messages.filter((each) => each !== message) }
}

/** Whose messages have changed. */
export const idOfInbox = (key: Uint8Array): string => text(key).split('\0')[3]!
