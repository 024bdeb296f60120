import { describe, expect, test } from 'vitest'
import { runInProcess } from '../../../../src/cli/testing/run-in-process.ts'
import type { TestResults, TestSetup } from '../../../../src/proof/workloads/run/test-record.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'
import { isLong } from '../../../support/size.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

describe.runIf(requirePostgres())(
  'a PostgreSQL server that dure test starts, under faults',
  { timeout: 180_000 },
  () => {
    test('passes a workload while it is killed and paused', async () => {
      const store = temporaryDirectory('store')
      const run = async (seconds: string) => {
        const { stdout, stderr, code } = await runInProcess([
          'test',
          '--engine',
          'postgres',
          '--store',
          store,
          '--json',
          '--workload',
          'cas-register',
          '--time-limit',
          seconds,
          '--nemesis-interval',
          '1',
          '--seed',
          '3',
        ])
        // A busy machine may make too few calls in this time for a verdict.
        expect([0, 2], stderr).toContain(code)
        const found = JSON.parse(stdout) as TestResults & TestSetup
        expect(found.anomalies).toEqual([])
        return found
      }
      const short = await run('6')
      // On a busy machine, the restart after the first kill may take the whole run.
      const results = 'pause' in short.faults ? short : await run('40')
      expect(results.nodes).toEqual(['1'])
      expect(Object.keys(results.faults).sort()).toEqual(['kill', 'pause'])
      expect(results.files).toContain('node-1.log')
    })

    // These take a minute each.
    test.runIf(isLong).for([
      ['postgres', 'set'],
      ['postgres-replicas', 'session'],
      ['mariadb-replicas', 'session'],
    ] as const)(
      '%s passes the workload %s while replicas are disconnected and promoted',
      async ([engine, workload]) => {
        const store = temporaryDirectory('store')
        const asked = ['--engine', engine, '--workload', workload, '--nodes', '3', '--store', store, '--json']
        const { stdout, stderr, code } = await runInProcess(['test', ...asked])
        expect(code, stdout + stderr).toBe(0)
        expect(Object.keys(JSON.parse(stdout).faults).sort()).toEqual([
          'kill',
          'member',
          'partition',
          'pause',
        ])
      },
    )

    test('refuses faults and options that do not apply to a single server', async () => {
      const run = (...args: string[]) =>
        runInProcess(['test', '--engine', 'postgres', '--workload', 'set', ...args])
      const refused = await run('--nemesis', 'member')
      expect([refused.code, refused.stderr]).toEqual([64, expect.stringContaining('omit member')])
      const elsewhere = await run('--endpoints', '127.0.0.1:1')
      expect([elsewhere.code, elsewhere.stderr]).toEqual([64, expect.stringContaining('omit it')])
    })
  },
)
