/** Runs worker.py as a child process for the demo. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

/** Returns the command that runs Python 3.8 or later, if there is one. */
export function findPython(): string | undefined {
  const check = ['-c', 'import sys; sys.exit(sys.version_info < (3, 8))']
  return ['python3', 'python'].find((command) => spawnSync(command, check).status === 0)
}

export class PythonWorker implements Disposable {
  readonly #child: ChildProcess
  readonly #lines: string[] = []
  readonly #events = new EventEmitter()

  constructor(python: string, env: Record<string, string>, onLine: (line: string) => void) {
    const child = spawn(python, ['-B', join(import.meta.dirname, 'worker.py')], {
      // urllib would send even loopback requests to a configured proxy.
      env: { ...process.env, ...env, no_proxy: '127.0.0.1' },
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.#child = child
    createInterface(child.stderr).on('line', (line) => {
      onLine(line)
      this.#lines.push(line)
      this.#events.emit('line')
    })
    child.on('close', (code) => {
      if (code !== null) throw new Error(`worker.py exited with code ${code}: see its output above`)
    })
    // A paused worker would not react to Ctrl-C.
    process.once('exit', () => child.kill('SIGKILL'))
  }

  /** Waits for a line of the log that starts with `text`. Each call continues after the previous match. */
  async logs(text: string): Promise<void> {
    const signal = AbortSignal.timeout(60_000)
    for (;;) {
      if (this.#lines.length === 0)
        await once(this.#events, 'line', { signal }).catch((cause) => {
          throw new Error(`worker.py did not log "${text}" within a minute: see its output above`, { cause })
        })
      if (this.#lines.shift()?.startsWith(text)) return
    }
  }

  signal(signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(signal)
  }

  [Symbol.dispose](): void {
    this.signal('SIGKILL')
  }
}
