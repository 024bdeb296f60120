import type { DatabaseSync, StatementSync } from 'node:sqlite'
import { messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'

/**
 * The keys that an import has read, each with the position of its first record. They are kept in a temporary SQLite
 * database, which has no name and spills to disk, so the check is exact for a file of any size in bounded memory.
 */
export class SeenKeys implements Disposable {
  readonly #database: DatabaseSync
  readonly #insert: StatementSync
  #count = 0

  constructor() {
    // Loaded here, so that other commands do not load SQLite.
    this.#database = new (process.getBuiltinModule('node:sqlite').DatabaseSync)('')
    // The transaction is never committed, so pages are written only when they outgrow the cache of 32 MiB.
    this.#database.exec(`
      pragma journal_mode = off;
      pragma cache_size = -32768;
      create table seen (key blob primary key, position integer) without rowid;
      begin`)
    this.#insert = this.#database.prepare('insert or ignore into seen values (?, ?)')
  }

  /** The number of distinct keys. */
  get count(): number {
    return this.#count
  }

  /** Returns false if the key was seen before. Errors: `disk` if the temporary file cannot be written. */
  add(key: Uint8Array, position: number): boolean {
    try {
      if (this.#insert.run(key, position).changes === 0) return false
    } catch (cause) {
      const found = `the import cannot keep its keys in a temporary file (${messageOf(cause)})`
      throw new DureError('disk', `${found}: set TMPDIR to a directory with free space`, { cause })
    }
    this.#count++
    return true
  }

  /** The position with which a key was first added. */
  positionOf(key: Uint8Array): number {
    return Number(this.#database.prepare('select position from seen where key = ?').get(key)?.position)
  }

  [Symbol.dispose](): void {
    this.#database.close()
  }
}
