// Carries out one move or rebalance under a fault.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { MoveProgress } from '../../../src/engines/postgres/stores/move-store.ts'
import type { Application } from './application.ts'
import type { Audit } from './audit.ts'
import type { MoveCommand, MoverOptions, Mutant } from './mover-process.ts'
import type { Operator } from './operator.ts'
import type { Servers } from './replicated-server.ts'
import { type Fault, type Side, STORES, type Stage } from './sequence.ts'
import { startProcess } from './start-process.ts'

/** How long a move or a migration gets to reach the lock that the other one holds. */
const OVERLAP_MS = 1_000

export interface Deployment {
  readonly servers: Servers
  readonly application: Application
  readonly operator: Operator
  readonly audit: Audit
  readonly mutant: Mutant | undefined
}

export function moveUnder(fault: Fault, deployment: Deployment, command: MoveCommand): Promise<void> {
  switch (fault.kind) {
    case 'none':
      return deployment.operator.move(command)
    case 'kill movers':
      return killMovers(deployment, command, fault.at)
    case 'kill server':
      return killServer(deployment, command, fault.at, fault.side)
    case 'stall':
      return stall(deployment, command, fault.at)
    case 'migration':
      return fault.at === 'start'
        ? moveDuringMigration(deployment, command)
        : migrateDuringMove(deployment, command, fault.at)
    case 'failover':
      return failOver(deployment, command, fault.at, fault.side)
  }
}

async function killMovers(deployment: Deployment, command: MoveCommand, stages: readonly Stage[]) {
  const { application, operator, audit } = deployment
  for (const at of stages) {
    const mover = await startMoverUntil(at, deployment, command)
    await mover.kill()
    const stores = await operator.status()
    expect(stores[mover.store]).toMatchObject(
      at === 'cleaning' ? { state: 'open', server: mover.target } : { state: 'moving' },
    )
    await audit.checkWritableCopies(stores)
    await application.seeProgress(mover.unpausedStores)
  }
  await operator.move(command)
}

async function killServer(deployment: Deployment, command: MoveCommand, at: Stage, side: Side) {
  const { servers, application, operator } = deployment
  const before = await operator.status()
  const mover = await startMoverUntil(at, deployment, command)
  const server = servers[mover[side]]!
  await server.kill()
  mover.resume()
  const [{ stderr }] = await Promise.all([mover.ended, application.replaceWorker()])
  const isUndone = side === 'target' && (at === 'copying' || at === 'verifying')
  if (isUndone) expect(stderr).toContain(`Store ${mover.store} is open on ${mover.source}`)
  await application.seeProgress(
    STORES.filter((store) => (store === mover.store ? isUndone : before[store]!.server !== mover[side])),
  )
  await server.restart()
  await operator.move(command)
}

async function stall(deployment: Deployment, command: MoveCommand, at: Stage) {
  const mover = await startMoverUntil(at, deployment, command)
  await deployment.application.wakeIdleClient()
  await deployment.application.seeProgress(mover.unpausedStores)
  await mover.finish()
}

async function migrateDuringMove(deployment: Deployment, command: MoveCommand, at: Stage) {
  const mover = await startMoverUntil(at, deployment, command)
  await Promise.all([deployment.application.deploy(), sleep(OVERLAP_MS).then(mover.finish)])
}

async function moveDuringMigration({ application, operator }: Deployment, command: MoveCommand) {
  let moving: Promise<void> | undefined
  await application.deploy(async (store) => {
    if ('store' in command && store !== command.store) return
    moving ??= operator.move(command)
    await Promise.race([moving, sleep(OVERLAP_MS)])
  })
  await moving
}

async function failOver(deployment: Deployment, command: MoveCommand, at: Stage | 'start', side: Side) {
  const { servers, application } = deployment
  const mover = await startMoverUntil(at === 'start' ? 'checking' : at, deployment, command)
  const server = servers[mover[side]]!
  await server.cutOffStandby()
  await mover.finish()
  await application.seeProgress([mover.store])
  await server.failOver()
}

async function startMoverUntil(
  stopAt: MoverOptions['stopAt'],
  { application, operator, mutant }: Deployment,
  command: MoveCommand,
) {
  const options: MoverOptions = { servers: operator.urls, command, stopAt, mutant }
  const mover = startProcess(new URL('./mover-process.ts', import.meta.url), options)
  const { store, from, to }: MoveProgress = JSON.parse(await mover.readLine())
  await application.loadDuring(store, mover.readLine())
  return {
    ...mover,
    store,
    source: from,
    target: to,
    unpausedStores: STORES.filter((each) => each !== store || stopAt === 'cleaning'),
    async finish() {
      mover.resume()
      const { code, stderr } = await mover.ended
      expect(code, stderr).toBe(0)
    },
  }
}
