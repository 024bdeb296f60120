import { text } from '../../../foundation/bytes.ts'
import {
  decodePlacement,
  decodePrimarySettings,
  keyspaceOfPlacement,
  type PrimaryPlacement,
  type PrimarySettings,
} from '../../../ports/key-value/primary-settings.ts'

/** The part of the map that tells of keyspaces with a primary: how each is kept, and where it lies now. */
export class PrimaryKeyspaces {
  readonly #settings = new Map<string, PrimarySettings>()
  readonly #placements = new Map<string, PrimaryPlacement>()
  #isInUse = false
  /** Grows with each change. */
  revision = 0

  /** Whether every member knows what such keyspaces are. */
  use(isInUse: boolean): void {
    this.#isInUse = isInUse
    this.revision++
  }

  get settings(): ReadonlyMap<string, PrimarySettings> {
    return this.#isInUse ? this.#settings : none
  }

  placementOf(keyspace: string): PrimaryPlacement | undefined {
    return this.#placements.get(keyspace)
  }

  /** The keyspace with a primary that a key lies in; undefined for any other one. */
  nameOf(key: Uint8Array): string | undefined {
    // Most clusters have none: then this costs nothing.
    const { settings } = this
    if (settings.size === 0) return undefined
    const name = text(key.subarray(0, Math.max(0, key.indexOf(0))))
    return settings.has(name) ? name : undefined
  }

  clear(): void {
    this.#settings.clear()
    this.#placements.clear()
    this.revision++
  }

  /** A row has another value, or none. `keyspace` is the one whose settings it holds. */
  changed(keyspace: string | undefined, key: Uint8Array, value: Uint8Array | undefined): void {
    if (keyspace !== undefined) {
      change(this.#settings, keyspace, value && decodePrimarySettings(value))
      this.revision++
      return
    }
    const placed = keyspaceOfPlacement(key)
    if (placed === undefined) return
    change(this.#placements, placed, value && decodePlacement(value))
    this.revision++
  }
}

const none: ReadonlyMap<string, PrimarySettings> = new Map()

function change<Value>(map: Map<string, Value>, name: string, value: Value | undefined): void {
  if (value === undefined) map.delete(name)
  else map.set(name, value)
}
