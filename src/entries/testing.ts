/**
 * `dure/testing`: tools for testing your application. Unit tests can run in virtual time and with injected crashes.
 * Integration tests can use real or simulated clusters with fault injection. A harness runs a workload and faults
 * against your own service, and checks the result.
 *
 * ```ts
 * import { crashTest, testCluster, testDure, testService } from 'dure/testing'
 * ```
 */

export type {
  ClusterUnderTest,
  Cut,
  FaultKind,
  LinkDisturbance,
} from '../proof/chaos/nemesis/cluster-under-test.ts'
export { type TestEtcd, type TestEtcdOptions, testEtcd } from '../proof/clusters/etcd/test-etcd.ts'
export {
  type TestMariadb,
  type TestMariadbOptions,
  testMariadb,
} from '../proof/clusters/mariadb/test-mariadb.ts'
export {
  type TestPostgres,
  type TestPostgresOptions,
  testPostgres,
} from '../proof/clusters/postgres/test-postgres.ts'
export {
  type ChildCommand,
  type ChildProcesses,
  childProcesses,
} from '../proof/clusters/processes/child-processes.ts'
export { testCluster } from '../proof/clusters/start-test-cluster.ts'
export type { TestCluster, TestClusterOptions } from '../proof/clusters/test-cluster.ts'
export {
  type AppProcesses,
  type CrashTest,
  type CrashTestResult,
  crashTest,
  type SqlCrashTest,
} from '../proof/crash-test/crash-test.ts'
export type { CrashFault } from '../proof/crash-test/faults.ts'
export type { AppProcess } from '../proof/crash-test/scenario-run.ts'
export type { ServiceFaults, ServiceRun, ServiceTest } from '../proof/service/service-test.ts'
export { testService } from '../proof/service/test-service.ts'
export type { OpenPGlite, PGliteDatabase, SqlPool } from '../proof/test-dure/sql/sql-types.ts'
export { type TestDure, type TestDureOptions, testDure } from '../proof/test-dure/test-dure.ts'
export type { VirtualTimeOptions } from '../proof/test-dure/test-world.ts'
export {
  eachWorker,
  flipFlop,
  limit,
  mix,
  perKey,
  phases,
  repeat,
  retried,
  sequence,
  stagger,
  timeLimit,
  until,
} from '../proof/workloads/generator/combinators.ts'
export type { Asking, CallEnd, Draw, Generator, Request } from '../proof/workloads/generator/generator.ts'
export type { LoadWorker } from '../proof/workloads/run/load.ts'
export type { Answer, InvokeOptions, WorkloadClient } from '../proof/workloads/workload.ts'
