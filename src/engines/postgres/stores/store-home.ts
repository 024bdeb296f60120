import type { Client } from 'pg'
import type { CheckedOutClient } from '../../../drivers/postgres/check-out.ts'
import type { Server } from '../server.ts'
import type { Host } from './host.ts'
import type { StoreDirectory } from './store-directory.ts'

/** Presents whichever host has a store as the engine's one server, so that a move looks like a failover. */
export class StoreHome implements Server {
  readonly #directory: StoreDirectory
  readonly #store: number
  #locating: Promise<Host> | undefined
  /** Where the store was last found. */
  last: Host | undefined

  constructor(directory: StoreDirectory, store: number, found: Host | undefined) {
    this.#directory = directory
    this.#store = store
    this.last = found
    if (found !== undefined) this.#locating = Promise.resolve(found)
  }

  host(): Promise<Host> {
    this.#locating ??= this.#directory.locate(this.#store).then(
      (host) => {
        if (host !== this.last) this.last?.endShared()
        this.last = host
        return host
      },
      (error: unknown) => {
        this.#locating = undefined
        throw error
      },
    )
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
}
