import { AssertionError } from '../../foundation/assert.ts'
import { mark } from '../../foundation/marks.ts'
import type { BlockAppender } from '../block-appender.ts'
import type { DiskCallback, DiskFile } from '../disk.ts'
import { DiskError } from '../disk.ts'
import type { ByteSlab } from './byte-slab.ts'
import { type BytesFingerprint, fingerprintBytes, matchesFingerprint } from './bytes-fingerprint.ts'
import type { DiskFaults, Span } from './faults.ts'
import type { Incarnation } from './incarnation.ts'
import { SECTOR_BYTES, type Sectors } from './sectors.ts'
import type { SimulatedDirectIo } from './simulated-direct-io.ts'

/** The part of `SimulatedDisk` that its files use. */
interface FileDevice {
  readonly slab: ByteSlab
  readonly faults: DiskFaults
  strikes(probability: number): boolean
  damages(probability: number): boolean
  integer(min: number, max: number): number
  later(incarnation: Incarnation, latency: Span, sizeBytes: number, work: () => void): void
  stallRandomly(): void
  hasRoomFor(growthBytes: number): boolean
}

/** A file that a simulated process has open. A write reaches the cache immediately, and its callback comes later. */
export class SimulatedFile implements DiskFile {
  readonly path: string
  readonly #sectors: Sectors
  readonly #incarnation: Incarnation
  readonly #disk: FileDevice
  readonly #direct: BlockAppender | undefined
  #isClosed = false

  /**
   * If `directIo` is given, `writeSynced` uses simulated `O_DIRECT` appends where possible, and otherwise an ordinary
   * write and sync. Pass it only for a file that was opened with `appends`.
   */
  constructor(
    path: string,
    sectors: Sectors,
    incarnation: Incarnation,
    disk: FileDevice,
    directIo?: SimulatedDirectIo,
  ) {
    this.path = path
    this.#sectors = sectors
    this.#incarnation = incarnation
    this.#disk = disk
    this.#direct = directIo?.open({
      // `put` simulates a partial direct write. It can ignore a disk-full error, because the write is then repeated as
      // an ordinary write, which reports the error.
      put: (offsetBytes, bytes) => void this.#put(offsetBytes, bytes),
      writeSynced: (offsetBytes, bytes, done) => this.#writeAndSync(offsetBytes, bytes, done),
    })
  }

  get sizeBytes(): number {
    return this.#sectors.sizeBytes
  }

  write(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    this.#direct?.forget()
    const error = this.#put(offsetBytes, bytes)
    const before = fingerprintBytes(bytes, this.#disk.slab)
    this.#later(this.#disk.faults.writeLatencyMs, bytes.length, () => {
      this.#assertUntouched(bytes, before)
      done(error)
    })
  }

  sync(done: DiskCallback): void {
    this.#sync(0, done)
  }

  writeSynced(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    const direct = this.#direct
    // A direct write syncs only its own bytes, so it is not used while other changes are unsynced, as in `NodeFile`.
    if (direct === undefined || this.#incarnation.isDead || !this.#sectors.isClean) {
      direct?.forget()
      return this.#writeAndSync(offsetBytes, bytes, done)
    }
    const before = fingerprintBytes(bytes, this.#disk.slab)
    const written: DiskCallback = (error) => {
      this.#assertUntouched(bytes, before)
      done(error)
    }
    direct.write(offsetBytes, bytes, this.sizeBytes, written, () => {
      mark('runtime/direct-write-fallback')
      this.#writeAndSync(offsetBytes, bytes, done)
    })
  }

  #writeAndSync(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void {
    const error = this.#put(offsetBytes, bytes)
    if (error !== undefined) {
      this.#later(this.#disk.faults.writeLatencyMs, 0, () => done(error))
      return
    }
    const before = fingerprintBytes(bytes, this.#disk.slab)
    this.#sync(bytes.length, (syncError) => {
      this.#assertUntouched(bytes, before)
      done(syncError)
    })
  }

  read(offsetBytes: number, lengthBytes: number, done: DiskCallback<Uint8Array>): void {
    this.#assertOpen()
    this.#later(this.#disk.faults.readLatencyMs, lengthBytes, () => {
      const size = Math.min(lengthBytes, this.#sectors.sizeBytes - offsetBytes)
      if (size > 0 && this.#disk.damages(this.#disk.faults.readCorruptionProbability)) {
        this.#sectors.flipBit(offsetBytes + this.#disk.integer(0, size - 1), this.#disk.integer(0, 7))
      }
      done(undefined, this.#sectors.read(offsetBytes, lengthBytes))
    })
  }

  truncate(sizeBytes: number, done: DiskCallback): void {
    this.#assertOpen()
    this.#direct?.forget()
    if (!this.#incarnation.isDead) this.#sectors.truncate(sizeBytes)
    this.#later(this.#disk.faults.writeLatencyMs, 0, () => done(undefined))
  }

  close(done: DiskCallback): void {
    this.#assertOpen()
    this.#isClosed = true
    this.#later(this.#disk.faults.writeLatencyMs, 0, () => done(undefined))
  }

  #put(offsetBytes: number, bytes: Uint8Array): DiskError | undefined {
    this.#assertOpen()
    if (this.#incarnation.isDead) return undefined
    const { faults } = this.#disk
    if (!this.#disk.hasRoomFor(this.#sectors.growthBytes(offsetBytes, bytes.length))) {
      return new DiskError('full', this.path, `cannot write to ${this.path}: no space is left`)
    }
    if (this.#disk.damages(faults.lostWriteProbability)) {
      this.#sectors.truncate(Math.max(this.#sectors.sizeBytes, offsetBytes + bytes.length))
      return undefined
    }
    let position = offsetBytes
    if (this.#disk.damages(faults.misdirectedWriteProbability)) {
      const sectors = Math.max(1, Math.floor(this.#sectors.sizeBytes / SECTOR_BYTES))
      position = this.#disk.integer(0, sectors - 1) * SECTOR_BYTES + (offsetBytes % SECTOR_BYTES)
    }
    this.#sectors.write(position, bytes)
    return undefined
  }

  #sync(sizeBytes: number, done: DiskCallback): void {
    this.#assertOpen()
    if (this.#incarnation.isDead) return
    const sealed = this.#sectors.seal()
    this.#disk.stallRandomly()
    this.#later(this.#disk.faults.syncLatencyMs, sizeBytes, () => {
      if (this.#disk.strikes(this.#disk.faults.syncErrorProbability)) {
        this.#sectors.syncFailed(sealed)
        return done(failedSync(this.path))
      }
      this.#sectors.synced(sealed)
      done(undefined)
    })
  }

  #later(latency: { readonly min: number; readonly max: number }, sizeBytes: number, work: () => void): void {
    this.#disk.later(this.#incarnation, latency, sizeBytes, work)
  }

  // These two checks avoid `assert`, so that the message is built only on failure.

  #assertOpen(): void {
    if (!this.#isClosed || this.#incarnation.isDead) return
    throw new AssertionError(`${this.path} is used before it is closed, not after`)
  }

  #assertUntouched(bytes: Uint8Array, before: BytesFingerprint): void {
    if (matchesFingerprint(bytes, before)) return
    throw new AssertionError(`the bytes of a write to ${this.path} are left alone until it ends`)
  }
}

export function failedSync(path: string): DiskError {
  return new DiskError('failed', path, `cannot sync ${path}: the disk reported an error`)
}
