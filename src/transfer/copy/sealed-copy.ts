import { setTimeout as sleep } from 'node:timers/promises'
import { DureError } from '../../foundation/errors.ts'
import { formatDuration } from '../../terminal/format.ts'
import { type CopyOptions, copyStore, idleSnapshot, surveyAccepted } from './copy-store.ts'
import type { Sink, Transferred } from './sink.ts'
import type { SourceSeal } from './source-seal.ts'
import type { Source } from './sources.ts'

const LEASE_POLL_MS = 250

interface SealedCopyOptions extends CopyOptions {
  readonly seal: SourceSeal
  readonly destination: string
  /** Seals a source that is in use. Otherwise the copy waits for its programs to stop, and then fails. */
  readonly fencesPrograms: boolean
  readonly onSealed: () => void
  readonly onLeasesLeft: (leftMs: number) => void
}

/**
 * Copies a PostgreSQL store. At most one of the two stores is writable at any time.
 *
 * 1. Makes every check that can refuse the copy, so that a mistake causes no outage.
 * 2. Seals the source, and copies it as `copyStore` does.
 * 3. Waits until the source's leases have expired, because the target grants the same locks again.
 * 4. Records in the seal that the store has moved. Only then is the target marked as usable.
 *
 * No error removes the seal. Errors: `invalid` if the source was sealed for another target; `comparison-failed` if a lease
 * outlasts `waitMs`; `timeout` if a transaction holds off the seal; those of `copyStore`.
 */
export async function sealAndCopy(
  source: Source,
  sink: Sink,
  options: SealedCopyOptions,
): Promise<Transferred> {
  const { seal, destination, signal } = options
  if (seal.state === undefined) {
    const snapshot = await (options.fencesPrograms ? source.snapshot() : idleSnapshot(source, options))
    await surveyAccepted(snapshot, sink, options)
    await requireShortLeases(options)
    await sink.prepare()
    await seal.set({ destination, hasMoved: false }, signal)
  } else if (seal.state.destination !== destination) {
    const found = `${options.name} was sealed for a copy to ${seal.state.destination}`
    throw new DureError('invalid', `${found}: name that target, so that there are never two writable copies`)
  }
  options.onSealed()
  const beforeFinish = async (): Promise<void> => {
    await awaitLeases(options)
    await seal.set({ destination, hasMoved: true }, signal)
  }
  // Programs stay connected to a sealed store, but can change nothing.
  return copyStore(source, sink, { ...options, allowConnected: true, beforeFinish })
}

async function requireShortLeases({ seal, name, waitMs, allowConnected }: SealedCopyOptions): Promise<void> {
  const leftMs = await seal.leasesLeftMs()
  if (allowConnected || leftMs <= waitMs) return
  const found = `${name} has a lease that lasts another ${formatDuration(leftMs)}, and the target must not open before it expires`
  const advice =
    'stop its holder, raise --wait-ms, or skip this wait with --allow-connected. Nothing was sealed'
  throw new DureError('comparison-failed', `${found}: ${advice}`)
}

/** The wait ends, because the seal keeps leases from being renewed. */
async function awaitLeases({ seal, allowConnected, signal, onLeasesLeft }: SealedCopyOptions): Promise<void> {
  if (allowConnected) return
  let leftMs = await seal.leasesLeftMs()
  if (leftMs > 0) onLeasesLeft(leftMs)
  for (; leftMs > 0; leftMs = await seal.leasesLeftMs()) {
    await sleep(Math.min(leftMs, LEASE_POLL_MS))
    signal.throwIfAborted()
  }
}
