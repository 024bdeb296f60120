import type { SeededRandom } from '../seeded-random.ts'
import type { Sectors } from './sectors.ts'

/** The creation, renaming or removal of a directory entry. It is durable once its directory is synced. */
interface Change {
  readonly directory: string
  readonly number: number
  apply(names: Map<string, Sectors>): void
}

/**
 * The directory entries of one simulated disk, both as the process sees them and as they are durably stored. A crash
 * keeps a random prefix of the unsynced changes, as a journaling file system would.
 */
export class SimulatedNames {
  #visible = new Map<string, Sectors>()
  #durable = new Map<string, Sectors>()
  /**
   * The existing directories. A crash never loses a directory, because simulating the loss of its files already covers
   * that case.
   */
  readonly directories = new Set<string>([''])
  #pending: Change[] = []
  #changes = 0

  get(path: string): Sectors | undefined {
    return this.#visible.get(path)
  }

  link(path: string, file: Sectors): void {
    this.#change(parentOf(path), (names) => names.set(path, file))
  }

  unlink(path: string): void {
    this.#change(parentOf(path), (names) => names.delete(path))
  }

  rename(from: string, to: string): void {
    const file = this.#visible.get(from)!
    this.#change(parentOf(to), (names) => {
      names.delete(from)
      names.set(to, file)
    })
  }

  list(directory: string): readonly string[] {
    const prefix = directory === '' ? '' : `${directory}/`
    const found = new Set<string>()
    for (const path of [...this.#visible.keys(), ...this.directories]) {
      if (path !== '' && path.startsWith(prefix)) found.add(path.slice(prefix.length).split('/')[0]!)
    }
    found.delete('')
    return [...found].sort()
  }

  /** Starts a directory sync. Returns the number to pass to `synced`. */
  mark(): number {
    return this.#changes
  }

  synced(directory: string, mark: number): void {
    this.#pending = this.#pending.filter((change) => {
      if (change.directory !== directory || change.number > mark) return true
      change.apply(this.#durable)
      return false
    })
  }

  /**
   * Simulates a crash. If `lose` is true, a random number of the newest unsynced directory changes are lost. Returns
   * whether any were.
   */
  settle(random: SeededRandom, lose: boolean): boolean {
    const kept = lose ? random.integer(0, this.#pending.length) : this.#pending.length
    const isLost = kept < this.#pending.length
    for (const change of this.#pending.slice(0, kept)) change.apply(this.#durable)
    this.#pending = []
    this.#visible = new Map(this.#durable)
    return isLost
  }

  wipe(): void {
    this.#visible.clear()
    this.#durable.clear()
    this.#pending = []
    this.directories.clear()
    this.directories.add('')
  }

  /** Returns every file that still has a directory entry, either visible to the process or durably stored. */
  files(): Set<Sectors> {
    return new Set([...this.#visible.values(), ...this.#durable.values()])
  }

  #change(directory: string, apply: (names: Map<string, Sectors>) => void): void {
    apply(this.#visible)
    this.#pending.push({ directory, number: ++this.#changes, apply })
  }
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

/** Normalizes a path: no `./`, and no doubled or trailing slashes. */
export function normalPath(path: string): string {
  return path
    .split('/')
    .filter((part) => part !== '' && part !== '.')
    .join('/')
}
