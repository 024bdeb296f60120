import { FailureLog } from '../../core/failure-log.ts'
import { FailurePolicy } from '../../core/failure-policy.ts'
import { type Monitor, monitorOf } from '../../core/monitor.ts'
import type { QueueRef } from '../job-rows.ts'
import type { RemoteLease } from '../remote-lease.ts'
import type { FailureRules } from '../worker/job-failures.ts'

/** All remote workers that report to one client share its limit on log entries. */
const logs = new WeakMap<Monitor, FailureLog>()

/** Applies the retry options of a remote worker's lease. */
export const remoteRules = (ref: QueueRef, lease: RemoteLease): FailureRules => ({
  ...ref,
  policy: new FailurePolicy(ref.context, { kind: 'job', where: `queue ${ref.queue}` }, lease),
  log: logs.getOrInsertComputed(monitorOf(ref.context), () => new FailureLog(ref.context)),
})
