import type { Disk, DiskCallback, DiskFile } from '../disk.ts'
import type { Runtime } from '../runtime.ts'

/** How long each sync of a disk is delayed. */
export interface DiskStall {
  /**
   * The delay of each sync that finishes from now on. Setting it to 0 also releases the syncs that are already delayed.
   */
  stallMs: number
}

/** How often a delayed sync checks whether the stall has ended. */
const POLL_MS = 50

/**
 * Wraps a disk so that each sync completes `stall.stallMs` late. Writes and reads are not delayed, as on a disk with a
 * fast cache and a slow medium.
 *
 * ```ts
 * const stall = { stallMs: 0 }
 * const disk = stallingDisk(runtime, runtime.disk, stall)
 * stall.stallMs = 500
 * ```
 */
export function stallingDisk(runtime: Pick<Runtime, 'timer'>, disk: Disk, stall: DiskStall): Disk {
  const hold = (leftMs: number, go: () => void): void => {
    if (leftMs <= 0 || stall.stallMs === 0) return go()
    const stepMs = Math.min(leftMs, POLL_MS)
    runtime.timer(stepMs, () => hold(leftMs - stepMs, go))
  }
  const late =
    (done: DiskCallback): DiskCallback =>
    (error) =>
      hold(stall.stallMs, () => done(error, undefined))
  const stallingFile = (file: DiskFile): DiskFile => ({
    path: file.path,
    get sizeBytes() {
      return file.sizeBytes
    },
    write: (offset, bytes, done) => file.write(offset, bytes, done),
    sync: (done) => file.sync(late(done)),
    writeSynced: (offset, bytes, done) => file.writeSynced(offset, bytes, late(done)),
    read: (offset, length, done) => file.read(offset, length, done),
    truncate: (size, done) => file.truncate(size, done),
    close: (done) => file.close(done),
  })
  return {
    lock: (done) => disk.lock(done),
    open: (path, options, done) =>
      disk.open(path, options, (error, file) =>
        error === undefined ? done(undefined, stallingFile(file)) : done(error, file),
      ),
    makeDirectory: (path, done) => disk.makeDirectory(path, done),
    list: (directory, done) => disk.list(directory, done),
    rename: (from, to, done) => disk.rename(from, to, done),
    remove: (path, done) => disk.remove(path, done),
    syncDirectory: (directory, done) => disk.syncDirectory(directory, late(done)),
  }
}
