import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'

/**
 * A process and those that it started, also after their parents have ended. A process group would be simpler, but Node can give a child its own only by taking its
 * terminal away, and scripts ask for passwords there.
 */
export class Descendants {
  #pids: ReadonlySet<number>

  constructor(pid: number) {
    this.#pids = new Set([pid])
    this.living()
  }

  /** Looks again: adds new children, and forgets processes that have ended. */
  living(): ReadonlySet<number> {
    const running = listProcesses().filter(({ state }) => !state.startsWith('Z'))
    const pids = new Set(running.map(({ pid }) => pid).filter((pid) => this.#pids.has(pid)))
    for (const known of pids) for (const { pid, parent } of running) if (parent === known) pids.add(pid)
    this.#pids = pids
    return pids
  }

  kill(signal: NodeJS.Signals): void {
    for (const pid of this.living()) {
      try {
        process.kill(pid, signal)
      } catch {
        // It has just ended, or belongs to another user.
      }
    }
  }
}

/** Small Linux images have no `ps`. Where there is neither it nor `/proc`, the list is empty. */
function listProcesses(): { readonly pid: number; readonly state: string; readonly parent: number }[] {
  const lines = process.platform === 'linux' ? linesOfProc() : linesOfPs()
  return lines.flatMap((line) => {
    const [, pid, state, parent] = /^\s*(\d+)\s+(\S+)\s+(\d+)/.exec(line) ?? []
    return state === undefined ? [] : [{ pid: Number(pid), state, parent: Number(parent) }]
  })
}

function linesOfProc(): string[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return pids.flatMap((pid) => {
    try {
      // The name of the program stands in brackets, and may contain anything.
      return readFileSync(`/proc/${pid}/stat`, 'latin1').replace(/\(.*\)/s, '')
    } catch {
      return []
    }
  })
}

function linesOfPs(): string[] {
  const { stdout } = spawnSync('ps', ['-A', '-o', 'pid=', '-o', 'stat=', '-o', 'ppid='], { encoding: 'utf8' })
  return stdout?.split('\n') ?? []
}
