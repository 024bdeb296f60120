/** Orders arrive while the services are killed and paused: `node scripts/run.js examples/shop/chaos.ts --seconds 60`. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { DureError, sendTraces } from 'dure'
import { testCluster } from 'dure/testing'
import { Audit, describeAudit } from './audit/audit.ts'
import { jsonClient } from './common/json-client.ts'
import { retryDuringOutage } from './common/outage.ts'
import { serviceNames } from './common/service.ts'
import { lineLogger, openStore } from './common/store.ts'
import { chaosOptions } from './demo/chaos-options.ts'
import { RecentLog } from './demo/recent-log.ts'
import { DURE_COMMAND } from './demo/run-dure.ts'
import { addSampleProducts } from './demo/sample-data.ts'
import { SimulatedCustomers } from './demo/simulated-customers.ts'
import { Orders } from './order/orders.ts'
import { gateway } from './storefront/gateway.ts'

const PATIENCE_MS = 120_000

const { seconds, seed, rate, ports, traces, addresses } = await chaosOptions()
await using cleanup = new AsyncDisposableStack()
const connect = addresses ?? cleanup.use(await testCluster({ nodes: 3 })).addresses
if (traces !== undefined) cleanup.use(sendTraces({ service: 'customers', url: traces }))
/** Faults cause many warnings, so they are printed only if the run fails. */
const log = new RecentLog()
const dure = cleanup.use(
  await openStore({ connect }, { tracing: traces !== undefined, logger: lineLogger(log.write) }),
)

/** Starts a `dure` command, and resolves with its exit code. */
function startDure(args: readonly string[], warn: (text: string) => void): Promise<number | null> {
  const child = spawn(process.execPath, [DURE_COMMAND, `--connect=${connect}`, ...args], {
    stdio: ['ignore', 'inherit', 'pipe'],
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => warn(text.trimEnd()))
  const exited = once(child, 'exit').then(([code]) => code)
  cleanup.defer(async () => {
    child.kill()
    await exited
  })
  return exited
}

async function waitUntil(what: string, isTrue: () => Promise<boolean>): Promise<void> {
  const notYet = (error: unknown): false => {
    if (!(error instanceof DureError && error.retryable)) throw error
    log.write(error.message)
    return false
  }
  for (const deadlineMs = Date.now() + PATIENCE_MS; !(await isTrue().catch(notYet)); await sleep(200)) {
    if (Date.now() > deadlineMs)
      throw new Error(`timed out after ${PATIENCE_MS / 1_000} seconds of waiting until ${what}`)
  }
}

async function openShop(): Promise<void> {
  const args = connect.map((address) => `--connect=${address}`)
  if (traces !== undefined) args.push(`--traces=${traces}`)
  // The order service starts last and so stops first, because its running steps need the others.
  for (const name of ['user', 'catalogue', 'payment', 'order'] as const) {
    const program = [process.execPath, join(import.meta.dirname, 'service.ts'), name, `--port=${ports[name]}`]
    void startDure(['service', 'run', name, '--allow-faults', '--', ...program, ...args], log.write)
  }
  for (const name of serviceNames)
    await waitUntil(`the ${name} service runs`, async () => (await dure.service(name).instances()).length > 0)
  await retryDuringOutage(() => addSampleProducts(jsonClient(dure.service('catalogue').fetch)), log.write)
}

async function orderDuringFaults(audit: Audit): Promise<void> {
  const customers = new SimulatedCustomers(
    jsonClient(gateway(dure, audit).request),
    jsonClient(dure.service('user').fetch),
  )
  let turns: Promise<unknown> = Promise.resolve()
  const ordering = setInterval(() => {
    const turn = customers.takeTurn().catch((error: Error) => log.write(error.message))
    turns = turns.then(() => turn)
  }, 1_000 / rate)

  const quoted = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`
  const check = [process.execPath, join(import.meta.dirname, 'check.ts'), connect.join()]
    .map(quoted)
    .join(' ')
  const faults = ['--interval=10s', '--kill-probability=0.7', '--pause', '--now', `--seed=${seed}`]
  const args = [`--target-services=${serviceNames}`, `--for=${seconds}s`, `--check=${check}`]
  const code = await startDure(['chaos', ...faults, ...args], console.error)
  clearInterval(ordering)
  await turns
  if (code !== 0) throw new Error(`dure chaos has ended with exit code ${code}: see its report above`)
}

try {
  await openShop()
  console.log(
    `The shop is open. For ${seconds} seconds its services are killed and paused while orders arrive.`,
  )
  const audit = new Audit(dure)
  const beganMs = Date.now()
  await orderDuringFaults(audit)

  const orders = new Orders(dure)
  await waitUntil('no order is open', async () => (await orders.oldestOpen(Date.now())).length === 0)
  const report = await audit.check()
  if (report.verdict !== 'balanced') throw new Error(describeAudit(report))
  // An existing cluster may also have the orders of an earlier run.
  const stored = await Array.fromAsync(orders.rows.list(), ({ value }) => value)
  if (!stored.some(({ state, placedAtMs }) => state === 'shipped' && placedAtMs >= beganMs))
    throw new Error('no order was shipped, so the audit proves nothing')
  console.log(`\nAll ${report.orders.found} acknowledged orders are shipped or cancelled.`)
  console.log(`valid  ${describeAudit(report)}`)
} catch (error) {
  console.error(log.lines.toReversed().join('\n'))
  console.log(`invalid  ${(error as Error).message}`)
  process.exitCode = 1
}
