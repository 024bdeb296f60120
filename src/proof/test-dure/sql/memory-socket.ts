import { Duplex } from 'node:stream'
import { message, messagesOf, type Reply, stringsOf, typeOf } from './messages.ts'

/** The messages that a client sends before it waits for a reply. */
export interface Statement {
  readonly bytes: Buffer
  /** Its SQL without comments. It is only used to classify and describe the statement. */
  readonly text: string
  /** Whether it needs several round trips, as `pg-cursor` does. */
  readonly isPartial: boolean
}

const AUTHENTICATED = Buffer.concat([message('R', '\0\0\0\0'), message('Z', 'I')])

/** Replaces the socket of a `pg` client, and passes its statements to a function, one at a time. */
export class MemorySocket extends Duplex {
  readonly #execute: (statement: Statement) => Promise<Reply>
  /** The Parse messages of this connection, by statement name. */
  readonly #prepared = new Map<string, Buffer>()
  readonly #messages: Buffer[] = []
  readonly #texts: string[] = []
  #hasStarted = false

  constructor(execute: (statement: Statement) => Promise<Reply>) {
    super()
    this.#execute = execute
  }

  connect(): void {
    void Promise.resolve().then(() => this.emit('connect'))
  }

  // `pg` calls these, and they mean nothing in memory.
  setNoDelay(): void {}
  ref(): void {}
  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: (error?: Error) => void): void {
    this.#receive(chunk).then(() => done(), done)
  }

  override _final(): void {
    this.destroy()
  }

  /** `pg` writes only whole messages, and the first is its startup message. */
  async #receive(chunk: Buffer): Promise<void> {
    if (!this.#hasStarted) {
      this.#hasStarted = true
      return void this.push(AUTHENTICATED)
    }
    for (const bytes of messagesOf(chunk)) {
      const type = typeOf(bytes)
      const [first = '', second = ''] = stringsOf(bytes)
      if (type === 'P') {
        this.#prepared.set(first, bytes)
        continue
      }
      if (type === 'B') this.#prepare(second)
      if (type === 'Q') this.#texts.push(first)
      this.#messages.push(bytes)
      // Query, Sync and Flush ask for a reply.
      if ('QSH'.includes(type)) await this.#send(type === 'H')
    }
  }

  /** All connections share one session, in which the name may now belong to another statement. */
  #prepare(name: string): void {
    const parse = this.#prepared.get(name)
    if (parse === undefined) return
    this.#messages.push(message('C', `S${name}\0`), parse)
    this.#texts.push(stringsOf(parse)[1]!)
  }

  async #send(isPartial: boolean): Promise<void> {
    const sql = this.#texts.splice(0).join('; ')
    const text = sql.replace(/\/\*.*?\*\/|--[^\n]*/gs, ' ').trim()
    const reply = await this.#execute({ bytes: Buffer.concat(this.#messages.splice(0)), text, isPartial })
    this.push(reply.bytes)
  }
}
