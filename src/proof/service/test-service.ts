import { checkNames, type Names } from '../../foundation/check-names.ts'
import type { ServiceFaults, ServiceRun, ServiceTest } from './service-test.ts'

const testNames: Names<ServiceTest> = {
  name: 'string',
  load: 'object',
  finalReads: 'object',
  prepare: 'function',
  open: 'function',
  check: 'function',
  atLeast: 'object',
  workers: 'number',
  ratePerSecond: 'number',
  timeLimitMs: 'number',
  timeoutMs: 'number',
  seed: 'number',
  faults: 'object',
  store: 'string',
  signal: 'object',
}
const faultNames: Names<ServiceFaults> = { cluster: true, kinds: true, intervalMs: true }

/**
 * Runs a workload against your own service, injects faults, records what its clients observe and checks that history.
 * It is `dure test` for systems other than Dure.
 *
 * ```ts
 * import { mix, repeat, testService } from 'dure/testing'
 * import { checkLinearizable, models } from 'dure/verify'
 *
 * const run = await testService({
 *   name: 'shop',
 *   load: mix([repeat(() => ({ f: 'read', value: null })), repeat(({ random }) => ({ f: 'write', value: random.integer(0, 9) }))]),
 *   open: () => ({ invoke: async ({ f, value }) => ({ type: 'ok', value: await callMyService(f, value) }) }),
 *   check: (history) => checkLinearizable(history, models.register({ initial: null })),
 * })
 * console.log(run.text)
 * ```
 */
export async function testService(test: ServiceTest): Promise<ServiceRun> {
  checkNames('the test of a service', test, testNames)
  if (test.faults !== undefined) checkNames('the faults of a service', test.faults, faultNames)
  // Imported lazily, so that other users of `dure/testing` do not load it.
  const { recordServiceTest } = await import('./record-service-test.ts')
  return recordServiceTest(test)
}
