import { expect } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import type { StoreStatus } from '../../../src/engines/postgres/stores/survey.ts'
import type { MoveCommand } from './mover-process.ts'
import type { Urls } from './order-stores.ts'
import { LIVE, RESTORED, type Servers } from './replicated-server.ts'

/** Does only what docs/stores/scaling.md and the output of the commands say. */
export class Operator {
  /** The server whose restored database the operator uses, while the application does not yet. */
  restoring: string | undefined
  readonly #servers: Servers
  readonly #transcript: string[]

  constructor(servers: Servers, transcript: string[]) {
    this.#servers = servers
    this.#transcript = transcript
  }

  get urls(): Urls {
    return Object.fromEntries(
      Object.entries(this.#servers).map(([name, server]) => [name, server.urlOf(this.#databaseOn(name))]),
    )
  }

  async status(): Promise<readonly StoreStatus[]> {
    return JSON.parse((await this.attempt('stores status --json')).stdout).stores
  }

  move(command: MoveCommand): Promise<void> {
    const words =
      'without' in command
        ? ['rebalance', ...command.without.map((server) => `--without ${server}`)]
        : ['move', command.store, command.to]
    return this.run(`stores ${words.join(' ')}${command.acceptDifferences ? ' --accept-differences' : ''}`)
  }

  async dump(): Promise<void> {
    for (const [name, server] of Object.entries(this.#servers)) await server.dump(this.#databaseOn(name))
  }

  /** Follows the advice of `status`, and returns the stores that it has reopened. The audit reports what remains. */
  async repair(): Promise<number[]> {
    const reopened = []
    let stores = await this.status()
    for (const { number, problem = '' } of stores) {
      const [command] = /stores reopen \d+ \w+/.exec(problem) ?? []
      if (command === undefined) continue
      await this.run(command)
      reopened.push(number)
    }
    if (reopened.length > 0) stores = await this.status()
    const problems = stores.flatMap(({ problem, notice }) => [problem, notice]).join()
    // It fails after it has sealed an outdated copy.
    if (/rebalance|is moving/.test(problems)) await this.attempt('stores rebalance')
    if (/stores prune|run on/.test(problems)) await this.#removeOutdatedCopies()
    return reopened
  }

  async run(line: string): Promise<void> {
    const { code, stderr } = await this.attempt(line)
    expect(code, `dure ${line}: ${stderr}`).toBe(0)
  }

  /** By default, the command names all servers. */
  async attempt(line: string, names: readonly string[] = Object.keys(this.#servers)) {
    const servers = Object.entries(this.urls)
      .filter(([name]) => names.includes(name))
      .map((entry) => entry.join('='))
    const ran = await runInProcess([...line.split(' '), '--timeout-ms', '60000'], {
      env: { DURE_POSTGRES_SERVERS: servers.join(' ') },
    })
    this.#transcript.push(`$ dure ${line}\n${ran.stdout}${ran.stderr}`.trim())
    return ran
  }

  /** It saves none of their rows, so the audit finds any order that went to an outdated copy. */
  async #removeOutdatedCopies(): Promise<void> {
    await this.dump()
    const { stderr } = await this.attempt('stores prune --yes')
    for (const [, name, statements] of stderr.matchAll(/run on (\w+): (.*)/g))
      await this.#servers[name!]!.ask(statements!, this.#databaseOn(name!))
  }

  #databaseOn(server: string): string {
    return server === this.restoring ? RESTORED : LIVE
  }
}
