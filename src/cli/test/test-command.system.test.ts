import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { HistoryFiles } from '../../proof/runs/store/history-files.ts'
import { RunDirectory } from '../../proof/runs/store/run-directory.ts'
import { finishedTest } from '../../proof/runs/testing/finished-test.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const store = temporaryDirectory('store')

describe('dure test', () => {
  test.for([
    [[], 'test needs --workload'],
    [['--workload', 'bnak'], 'Did you mean bank?'],
    [['--workload', 'bank', '--nemesis', 'kil'], 'Choose from kill, pause, partition, packet, member'],
    [['--workload', 'bank', '--nodes', '0'], 'Use a whole number from 1 to 9.'],
    [['--workload', 'bank', '--nodes', 'five'], 'or 2 to 9 different names, such as n1,n2,n3'],
    [['--workload', 'bank', '--nodes', 'n1,n1'], 'different names'],
    [['--workload', 'bank', '--nodes', 'n1,,n3'], 'different names'],
    [['--workload', 'bank', '--nodes', 'a,b,c,d,e,f,g,h,i,j'], '2 to 9 different names'],
    [
      ['--workload', 'bank', '--nodes', '127.0.0.1:1,127.0.0.1:2'],
      'To test a running cluster, use --endpoints',
    ],
    [['--workload', 'bank', '--engine', 'redis'], 'Allowed choices are embedded, etcd'],
    [
      ['--workload', 'bank', '--engine', 'etcd', '--endpoints', 'x:1', '--nemesis', 'kill'],
      'use --nemesis none',
    ],
    [
      ['--workload', 'bank', '--endpoints', 'x:1', '--nemesis', 'kill'],
      'into a cluster that is already running',
    ],
    [['--workload', 'bank', '--name', '../up'], 'Use letters, digits, dots, dashes and spaces'],
    [['--check', 'nothing'], 'no test was recorded in nothing'],
    [['--check', 'nothing', '--workload', 'bank'], 'omit --workload'],
  ] as const)('%j is refused: %s', async ([args, words]) => {
    const ran = await runInProcess([
      'test',
      ...args,
      ...(args.includes('--check' as never) ? [] : ['--store', store]),
    ])
    expect(ran).toMatchObject({ code: 64, stdout: '' })
    expect(ran.stderr).toContain(words)
  })

  test('--nodes takes names, and starts one node for each', async () => {
    const args = [
      '--workload',
      'bank',
      '--nodes',
      'n1,n2',
      '--nemesis',
      'none',
      '--time-limit',
      '1',
      '--json',
    ]
    const { stdout, stderr } = await runInProcess(['test', ...args, '--store', store])
    expect(stderr).toMatch(/reports number them: n1 is 1, n2 is 2\.\nbank on 2 nodes/)
    expect(JSON.parse(stdout)).toMatchObject({ nodes: ['1', '2'] })
  })

  test('leaves no files behind if the run fails to start', async () => {
    const own = join(store, 'own')
    await runInProcess(['test', '--workload', 'bank', '--endpoints', 'x', '--store', own])
    expect(existsSync(own)).toBe(false)
  })

  test('help begins with an example command, and lists the workloads and exit codes', async () => {
    const { code, stdout } = await runInProcess(['test', '--help'])
    expect(code).toBe(0)
    expect(stdout).toMatch(/^ {2}dure test --workload bank --nodes 5 --time-limit 300/)
    for (const word of ['list-append', 'packet', '130  interrupted']) expect(stdout).toContain(word)
  })

  test('--check checks a recorded run, and prints the verdict as text or JSON', async () => {
    const { record } = finishedTest({ total: 90 })
    const directory = RunDirectory.create(store, 'bank', new Date())
    directory.writeSetup(record.setup)
    const files = new HistoryFiles(directory.path)
    for (const event of record.history.events) files.add(event)
    await files.close()
    const ran = await runInProcess(['test', '--check', join(store, 'latest')])
    expect(ran).toMatchObject({ code: 1, stderr: '' })
    expect(ran.stdout).toMatch(/^invalid {2}/)
    const json = await runInProcess(['test', '--check', join(store, 'latest'), '--json'])
    expect(JSON.parse(json.stdout)).toMatchObject({ verdict: 'invalid', workload: { name: 'bank' }, seed: 7 })
  })
})
