import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Clock } from '../clock.ts'
import { renameSync } from './platform/files.ts'
import { writePrivateFileSync } from './platform/private-files.ts'

/** The file is rewritten when a clock has fallen this far behind the wall clock, as after a process pause. */
const DRIFT_MS_MAX = 50
/** A wall clock that has gone back further than this is reported. */
const SETBACK_MS_MAX = 60_000

/**
 * Lets numbered clocks continue while no process runs. The file `clock` in a directory holds the wall-clock time at
 * which each of them was zero. If the file is lost, they continue where they stopped.
 */
export class ClockFile {
  readonly #path: string
  readonly #clock: Clock
  readonly #onError: (error: unknown) => void
  readonly #originsMs = new Map<number, number>()
  #isSetbackReported = false

  constructor(directory: string, clock: Clock, onError: (error: unknown) => void) {
    this.#path = resolve(directory, 'clock')
    this.#clock = clock
    this.#onError = onError
    try {
      const originsMs = new Map<number, number>(JSON.parse(readFileSync(this.#path, 'utf8')))
      if ([...originsMs.values()].every(Number.isSafeInteger)) this.#originsMs = originsMs
      else onError(new Error('it holds a time that is not an integer'))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') onError(error)
    }
  }

  /** The current time of a clock, or 0 if it was never recorded. */
  read(id: number): number {
    const wallMs = this.#clock.wallMs()
    return wallMs - (this.#originsMs.get(id) ?? wallMs)
  }

  /** Like `read`, but starts a clock that was never recorded at `initialMs`. */
  resume(id: number, initialMs: number): number {
    if (!this.#originsMs.has(id)) this.record(id, initialMs)
    return this.read(id)
  }

  /** Writes synchronously, so that nothing is stored with a time that the next process would misread. */
  record(id: number, timeMs: number): void {
    const originMs = Math.ceil(this.#clock.wallMs() - timeMs)
    const driftMs = originMs - (this.#originsMs.get(id) ?? Number.NEGATIVE_INFINITY)
    if (-driftMs > SETBACK_MS_MAX && !this.#isSetbackReported) {
      this.#isSetbackReported = true
      const found = `the wall clock has gone back by ${Math.round(-driftMs / 60_000)} minutes`
      this.#onError(
        new Error(`${found}. If it is correct now, delete the file while the directory is closed`),
      )
    }
    // An origin never moves back, because correcting a wall clock that was behind would then count as elapsed time.
    if (driftMs <= DRIFT_MS_MAX) return
    this.#originsMs.set(id, originMs)
    try {
      writePrivateFileSync(`${this.#path}.new`, JSON.stringify([...this.#originsMs]))
      renameSync(`${this.#path}.new`, this.#path)
    } catch (error) {
      this.#onError(error)
    }
  }
}
