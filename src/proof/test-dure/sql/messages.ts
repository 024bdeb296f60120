// The parts of PostgreSQL's wire protocol that the test server reads and writes. A message is a letter, a length and a body.

const HEADER_BYTES = 5

/** What the server sent in response to one statement. */
export interface Reply {
  readonly bytes: Buffer
  /** Idle, in a transaction, or in an aborted transaction. Undefined if the reply is incomplete. */
  readonly status: 'I' | 'T' | 'E' | undefined
  /** The command tags, such as `COMMIT`. */
  readonly tags: readonly string[]
  readonly error: string | undefined
  /** The first row, if it has one column. */
  readonly value: string | undefined
}

export function message(type: string, body: string): Buffer {
  const bytes = Buffer.from(`${type}\0\0\0\0${body}`)
  bytes.writeInt32BE(bytes.length - 1, 1)
  return bytes
}

export const typeOf = (bytes: Buffer): string => String.fromCharCode(bytes[0]!)

export const stringsOf = (bytes: Buffer): string[] => bytes.toString('utf8', HEADER_BYTES).split('\0')

export function* messagesOf(bytes: Buffer): Generator<Buffer> {
  for (let from = 0, to = 0; from < bytes.length; from = to) {
    to = from + 1 + bytes.readInt32BE(from + 1)
    yield bytes.subarray(from, to)
  }
}

export function replyOf(bytes: Buffer): Reply {
  const messages = [...messagesOf(bytes)]
  const all = (type: string): Buffer[] => messages.filter((each) => typeOf(each) === type)
  const errorFields = all('E').flatMap(stringsOf)
  return {
    bytes,
    status: all('Z').flatMap(stringsOf).at(-1) as Reply['status'],
    tags: all('C').map((each) => stringsOf(each)[0]!),
    error: errorFields.find((field) => field.startsWith('M'))?.slice(1),
    // The number of columns and the length of the value take six bytes.
    value: all('D')[0]?.toString('utf8', HEADER_BYTES + 6),
  }
}

/** An error after which the connection has no transaction. */
export const errorReply = (sqlState: string, text: string): Reply =>
  replyOf(Buffer.concat([message('E', `SERROR\0C${sqlState}\0M${text}\0\0`), message('Z', 'I')]))
