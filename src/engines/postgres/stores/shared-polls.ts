import type { Client } from 'pg'
import { withoutSpans } from '../../../tracing/own-io.ts'
import { Call } from '../../core/call.ts'
import { type ExpiryPoll, runStatement, type Server } from '../server.ts'

/** The stores' timers are set for the same time, but do not fire in the same iteration of the event loop. */
const GATHER_MS = 5
/** Limits how long the first store of a statement waits for the last. */
const STORES_MAX = 64
/** After this time the stores poll separately, so that a connection that hangs does not delay them all any longer. */
const PATIENCE_MS = 2_000
const STATEMENT_MS = 5_000

interface PollRequest {
  readonly schemaName: string
  readonly client: string
  /** The `Catalog.instance` in which the store was found. */
  readonly instance: string
}

type Results = ReadonlyMap<PollRequest, ExpiryPoll | undefined>

interface PollHost extends Pick<Server, 'checkOut'> {
  instanceOf(client: Client): Promise<string>
}

/**
 * Sends the expiry polls of a host's stores in one statement. It handles no errors: a store that gets no result repeats
 * its poll separately, and that statement retries, follows a move, or reports the error.
 */
export class SharedPolls {
  readonly #host: PollHost
  #next: { readonly requests: PollRequest[]; readonly results: Promise<Results> } | undefined
  #failureCount = 0

  constructor(host: PollHost) {
    this.#host = host
  }

  async poll(request: PollRequest): Promise<ExpiryPoll | undefined> {
    if (this.#next === undefined || this.#next.requests.length === STORES_MAX) {
      const requests: PollRequest[] = []
      this.#next = { requests, results: this.#gather(requests) }
    }
    this.#next.requests.push(request)
    return (await this.#next.results).get(request)
  }

  async #gather(requests: readonly PollRequest[]): Promise<Results> {
    await new Promise((resolve) => setTimeout(resolve, GATHER_MS))
    if (this.#next?.requests === requests) this.#next = undefined
    if (requests.length === 1) return new Map()
    const ended = await new Call(PATIENCE_MS).waitForShared(withoutSpans(() => this.#send(requests)))
    if (ended !== undefined && 'value' in ended) return ended.value
    this.#failureCount++
    return new Map()
  }

  async #send(requests: readonly PollRequest[]): Promise<Results> {
    const connection = await this.#host.checkOut()
    const instance = await this.#host.instanceOf(connection.client).catch((error: unknown) => {
      connection.release(true)
      throw error
    })
    const sent = requests.filter((request) => request.instance === instance)
    if (sent.length === 0) {
      connection.release()
      return new Map()
    }
    const names = sent.map(({ schemaName }) => schemaName)
    // Every store has the procedure. After a failure, that of another store is used.
    const text = `call "${names.toSorted()[this.#failureCount % names.length]}".poll_stores($1, $2, null)`
    const values = [names, sent.map(({ client }) => client)]
    const [row] = await runStatement({ checkOut: async () => connection }, text, values, STATEMENT_MS)
    const polls = JSON.parse(row!.polls as string) as Readonly<Record<string, ExpiryPoll>>
    return new Map(sent.map((request) => [request, polls[request.schemaName]]))
  }
}
