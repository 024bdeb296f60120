// Reopens a store during an outage of several servers, and checks the law of copies as each of them returns.
import { expect } from 'vitest'
import type { Deployment } from './faults.ts'
import { LIVE, RESTORED, SLOW } from './replicated-server.ts'
import { type OutageStep, SERVERS } from './sequence.ts'

/** Generations follow the clock, and quick moves can take them a few seconds ahead of it. */
const FUTURE_PLACES = `select from dure_stores.place where generation >= extract(epoch from now() - '2026-01-01Z')::int`

/** Afterwards the store is open on `survivor`, and the copies with orders of their own are left for the repair. */
export async function reopenDuringOutage(
  deployment: Deployment,
  step: OutageStep,
  survivor: string,
): Promise<void> {
  const { servers, application, audit } = deployment
  const { store, how } = step
  const down = SERVERS.filter((name) => name !== survivor)
  if (step.returnsInReverse) down.reverse()
  for (const name of down) {
    const server = servers[name]!
    await expect.poll(() => server.ask(FUTURE_PLACES), SLOW).toEqual([])
    await (how === 'kill' ? server.kill() : server.refuseConnections())
  }
  await reopen(deployment, step, survivor)
  await application.seeProgress([store])

  const up = [survivor]
  for (const name of down) {
    await (how === 'kill' ? servers[name]!.restart() : servers[name]!.acceptConnections())
    up.push(name)
    const writable = () => application.reachServers().then(() => audit.writableCopiesOf(store, up))
    await expect.poll(writable, { ...SLOW, message: 'two copies accept writes' }).toEqual([survivor])
    await checkCommands(deployment, store, survivor, up)
  }
}

/** The command is repeated, as after a lost response, so at least one run finds the store open. */
async function reopen({ servers, operator }: Deployment, step: OutageStep, survivor: string): Promise<void> {
  const server = servers[survivor]!
  const database = step.isRestored ? RESTORED : LIVE
  if (step.isRestored) {
    await server.loseAndRestore()
    operator.restoring = survivor
  }
  const place = `select generation from dure_stores.place where store = ${step.store}`
  const generation = async () => Number((await server.ask(place, database))[0]!.generation)
  for (const outcome of [/^(reopened|promoted).*\nmissing/, /^promoted.*\nmissing/]) {
    const before = await generation()
    const { code, stderr } = await operator.attempt(`stores reopen ${step.store} ${survivor}`, [survivor])
    expect(code, stderr).toBe(0)
    expect(stderr).toMatch(outcome)
    expect(await generation(), 'the reopened copy does not outrank the others').toBeGreaterThan(before)
  }
  operator.restoring = undefined
  if (step.isRestored) await server.renameRestored()
}

/** A copy with orders that the store lacks survives every command, and `status` reports it. */
async function checkCommands(
  { operator, audit }: Deployment,
  store: number,
  open: string,
  up: readonly string[],
) {
  const diverged = await audit.divergedOrdersOf(store, open, up)
  const moves = Object.keys(diverged).map((server) => `stores move ${store} ${server}`)
  for (const line of ['stores prune --yes', ...moves]) {
    await operator.attempt(line)
    expect(
      await audit.divergedOrdersOf(store, open, up),
      `a command has removed orders that the store lacks: dure ${line}`,
    ).toEqual(diverged)
  }
  const { problem = '' } = (await operator.status())[store]!
  if (moves.length > 0) expect(problem).toContain('may have rows that the open store lacks')
  audit.excuse(Object.values(diverged).flat())
}
