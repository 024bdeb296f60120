import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * A small in-memory file system that can be made full or read-only, even for the superuser.
 *
 * ```ts
 * using disk = SmallDisk.mount(40)
 * if (disk === undefined) return skip('mounting is not permitted here')
 * ```
 */
export class SmallDisk implements Disposable {
  readonly path: string

  /** Returns undefined if this process is not permitted to mount. */
  static mount(sizeMiB: number): SmallDisk | undefined {
    const path = mkdtempSync(join(tmpdir(), 'dure-mount-'))
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${sizeMiB}m`, 'tmpfs', path], { stdio: 'ignore' })
    } catch {
      rmSync(path, { recursive: true })
      return undefined
    }
    return new SmallDisk(path)
  }

  private constructor(path: string) {
    this.path = path
  }

  directory(name: string): string {
    const path = join(this.path, name)
    mkdirSync(path, { recursive: true })
    return path
  }

  /** Takes mount options, such as `size=80m`, `ro` or `rw`. */
  remount(options: string): void {
    execFileSync('mount', ['-o', `remount,${options}`, this.path], { stdio: 'ignore' })
  }

  [Symbol.dispose](): void {
    execFileSync('umount', ['--lazy', this.path], { stdio: 'ignore' })
    rmSync(this.path, { recursive: true, force: true })
  }
}
