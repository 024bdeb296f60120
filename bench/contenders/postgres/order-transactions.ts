import pg from 'pg'

/** An application's own connection, which opens on first use. It needs the table `orders`. */
export class OrderTransactions {
  readonly #client: pg.Client
  #connected: Promise<unknown> | undefined

  constructor(url: string) {
    this.#client = new pg.Client(url)
  }

  /** Inserts an order and runs `alongside` in one transaction. */
  async run(alongside: (client: pg.Client) => Promise<unknown>): Promise<void> {
    this.#connected ??= this.#client.connect()
    await this.#connected
    await this.#client.query('begin')
    await this.#client.query('insert into orders default values')
    await alongside(this.#client)
    await this.#client.query('commit')
  }

  close(): Promise<void> {
    return this.#client.end()
  }
}
