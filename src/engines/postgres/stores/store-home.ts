import type { Client } from 'pg'
import type { CheckedOutClient } from '../../../drivers/postgres/check-out.ts'
import { NoServerError, type Server } from '../server.ts'
import type { Host } from './host.ts'
import type { StoreDirectory } from './store-directory.ts'
import type { Survey } from './survey.ts'

/** Presents whichever host has a store as the engine's one server, so that a move looks like a failover. */
export class StoreHome implements Server {
  readonly #directory: StoreDirectory
  readonly #store: number
  #locating: Promise<Host> | undefined
  /** Where the store was last found. */
  last: Host | undefined
  /** The highest generation that was seen. A server that is restored from an older backup must not get the store back. */
  generation = 0

  constructor(directory: StoreDirectory, store: number, first: Survey | undefined) {
    this.#directory = directory
    this.#store = store
    if (first !== undefined && this.#isFoundBy(first)) this.#locating = Promise.resolve(this.#adopt(first))
  }

  host(): Promise<Host> {
    this.#locating ??= this.#directory
      .survey((partial) => this.#isFoundBy(partial))
      .then((survey) => this.#adopt(survey))
      .catch((error: unknown) => {
        this.#locating = undefined
        throw error
      })
    return this.#locating
  }

  relocate(): void {
    this.#locating = undefined
  }

  async checkOut(): Promise<CheckedOutClient> {
    return (await this.host()).checkOut()
  }

  async connect(): Promise<Client> {
    return (await this.host()).connect()
  }

  async connectShared(): Promise<Client> {
    return (await this.host()).connectShared()
  }

  /** The directory owns the connections. */
  async close(): Promise<void> {}

  #isFoundBy(survey: Survey): boolean {
    return (
      survey.hostOf(this.#store) !== undefined &&
      survey.placesOf(this.#store)[0]!.generation >= this.generation
    )
  }

  #adopt(survey: Survey): Host {
    const store = this.#store
    const host = survey.hostOf(store)
    if (host === undefined) throw new NoServerError(survey.statusOf(store).problem)
    if (!this.#isFoundBy(survey)) {
      const outages = survey.silentServers.map((server) => survey.problemOf(server)).join('; ')
      throw new NoServerError(
        `the copy of store ${store} on ${host.server} is outdated: ${outages || 'if all servers were restored, restart this process'}`,
      )
    }
    if (host !== this.last) this.last?.endShared()
    this.last = host
    this.generation = survey.placesOf(store)[0]!.generation
    return host
  }
}
