import type { Dure, Keyspace, QueryPage } from '../../src/entries/index.ts' // 'dure' in a project of your own

export interface User {
  readonly name: string
  readonly email: string
  readonly city: string
}

/** Users partitioned by a hash of their id, with an index that keeps their addresses unique. */
export class Users {
  readonly #dure: Dure
  readonly #users: Keyspace<User>
  readonly #idsByEmail: Keyspace<string>

  private constructor(dure: Dure) {
    this.#dure = dure
    this.#users = dure.keyspace<User>('users')
    this.#idsByEmail = dure.keyspace<string>('user-emails')
  }

  static async open(dure: Dure): Promise<Users> {
    for (const name of ['users', 'user-emails'])
      await dure.createKeyspace(name, { split: 'ring', partitions: 4 })
    return new Users(dure)
  }

  /** False when the id or the address is taken. One transaction writes both partitions. */
  register(id: string, user: User): Promise<boolean> {
    return this.#dure.transact(async (tx) => {
      if ((await tx.get(this.#users, id)).exists) return false
      if ((await tx.get(this.#idsByEmail, user.email)).exists) return false
      tx.put(this.#users, id, user)
      tx.put(this.#idsByEmail, user.email, id)
      return true
    })
  }

  /** Reads one partition. */
  async get(id: string): Promise<User | undefined> {
    return (await this.#users.get(id)).value
  }

  /** Queries all partitions. A search page prefers partial results to none; `missing` lists the partitions left out. */
  inCity(city: string, after?: string): Promise<QueryPage<Pick<User, 'name'>>> {
    const where = (user: User) => user.city === city
    return this.#users.query({
      where,
      select: ['name'],
      sort: 'name',
      limit: 5,
      after,
      partial: true,
      timeoutMs: 3_000,
    })
  }
}
