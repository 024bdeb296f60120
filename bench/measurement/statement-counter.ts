import pg from 'pg'

/**
 * Counts the queries that all `pg` clients of this process send, until it is disposed of. Dure and its peers all use
 * that driver. A query is one round trip, so a call of a server-side function counts once.
 */
export class StatementCounter implements Disposable {
  readonly #query = pg.Client.prototype.query
  #count = 0

  constructor() {
    const query = this.#query
    const onQuery = () => this.#count++
    pg.Client.prototype.query = function (this: pg.Client, ...given: unknown[]) {
      onQuery()
      return Reflect.apply(query, this, given)
    }
  }

  get count(): number {
    return this.#count
  }

  [Symbol.dispose](): void {
    pg.Client.prototype.query = this.#query
  }
}
