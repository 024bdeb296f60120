import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import type { Comparison, Operation, Stored } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { DATA_BYTES_MAX, readRecord, rowKey } from './saga-rows.ts'

/** How many idempotency keys of recent messages a saga remembers. After that, only a question is deduplicated, by its reply. */
export const KEYS_MAX = 1_000
/** How many refused messages an inbox keeps. */
const REFUSED_MAX = 100
const NAME_CHARACTERS_MAX = 128

export interface Message {
  readonly name: string
  /** The payload. It is a copy, decoded from JSON, so that the sender cannot mutate it. */
  readonly data?: unknown
  /**
   * When the message was sent, by the sender's clock. If absent, the message counts as sent before the deadline of any
   * step that waits for it.
   */
  readonly sentAt?: number | undefined
  /** Set by `run.ask`: the name of the row that receives the reply. */
  readonly replyTo?: string | undefined
  /** Whether a schema has rejected the message. It is kept for code with another schema, while there is room. */
  readonly isRefused?: true
}

/**
 * The messages that a saga has not received yet. They share one row, which senders and the worker update by
 * compare-and-set.
 */
export interface Inbox {
  readonly messages: readonly Message[]
  /**
   * The idempotency keys of the latest messages, for deduplication. A key stays after the saga consumes its message.
   */
  readonly keys: readonly string[]
  /** The reason, if the saga was cancelled. */
  readonly cancel?: string
  readonly cancelledAt?: number | undefined
  /** Whether a parent has cancelled the run ahead of its turn, so that its compensation has to wait (`cancel-run.ts`). */
  readonly isHalted?: true | undefined
  /** The reason, if the saga is to be stopped by the worker that has claimed it. */
  readonly stop?: string | undefined
  /** Until this time the run does not wait in memory, because an operator wants to change it. */
  readonly suspendUntil?: number
}

/**
 * Extra bytes that an inbox may use for the completion messages of child sagas, so that a full inbox does not block
 * them.
 */
const ENDS_BYTES_MAX = 40_000

export function checkMessageName(name: string): void {
  if (typeof name !== 'string' || name === '' || name.includes('\0') || name.length > NAME_CHARACTERS_MAX)
    refuseArgument(
      `the message name is ${described(name)}`,
      `use the name that the saga waits for, a string of 1 to ${NAME_CHARACTERS_MAX} characters`,
    )
}

/** The name of the message that reports the end of a child saga. `run.send` rejects such names. */
export const endMessage = (step: string): string => `\0${step}`

/**
 * The message that a child saga sends to its parent when its outcome is too large for a message. The parent then reads
 * the outcome from the child's `end` row.
 */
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

export const putInbox = ({ key }: Pick<Comparison, 'key'>, inbox: Inbox): Operation => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify(inbox)),
})

/** The known sizes of inboxes as JSON, so that appending many messages does not serialize the inbox for each. */
const sizes = new WeakMap<Inbox, number>()

export const jsonBytes = (value: unknown): number => Buffer.byteLength(JSON.stringify(value))

const sizeOf = (inbox: Inbox): number => sizes.get(inbox) ?? sizes.set(inbox, jsonBytes(inbox)).get(inbox)!

/** How much the JSON of `list` grows by `items`: their array loses its brackets, and a comma may join the two. */
const addedBytes = (list: readonly unknown[], items: readonly unknown[]): number =>
  items.length === 0 ? 0 : jsonBytes(items) - 2 + Math.min(list.length, 1)

/** Appends a message. Returns undefined if its idempotency key is a duplicate. */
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
  const keys = key === undefined ? [] : [key]
  const forgotten = inbox.keys.slice(0, inbox.keys.length + keys.length - next.keys.length)
  const sizeBytes =
    sizeOf(inbox) +
    addedBytes(inbox.messages, [message]) +
    addedBytes(inbox.keys, keys) -
    addedBytes(next.keys, forgotten)
  sizes.set(next, sizeBytes)
  if (sizeBytes <= DATA_BYTES_MAX + (message.name.startsWith('\0') ? ENDS_BYTES_MAX : 0)) return next
  const refused = inbox.messages.find(({ isRefused }) => isRefused)
  if (refused !== undefined) return withMessage(withoutMessage(inbox, refused), message, key, saga)
  if (inbox.messages.length === 0) {
    return refuseArgument(
      `the message has ${sizeBytes} bytes`,
      `at most ${DATA_BYTES_MAX} are accepted: store the data elsewhere, and send a reference to it`,
    )
  }
  throw new DureError(
    'overloaded',
    `the inbox of ${saga} is full, with ${inbox.messages.length} messages that it has not received: retry later`,
    { retryable: true },
  )
}

export function withoutMessage(inbox: Inbox, message: Message): Inbox {
  return { ...inbox, messages: inbox.messages.filter((each) => each !== message) }
}

/** A question is removed, because its caller has been told of the refusal, and may ask in another way. */
export function withRefused(inbox: Inbox, message: Message): Inbox {
  if (message.name.startsWith('\0') || message.replyTo !== undefined) return withoutMessage(inbox, message)
  const messages = inbox.messages.map(
    (each): Message => (each === message ? { ...each, isRefused: true } : each),
  )
  const refused = messages.filter(({ isRefused }) => isRefused)
  return refused.length > REFUSED_MAX
    ? withoutMessage({ ...inbox, messages }, refused[0]!)
    : { ...inbox, messages }
}

/** Returns the saga id in the key of an inbox row. */
export const idOfInbox = (key: Uint8Array): string => text(key).split('\0')[3]!
