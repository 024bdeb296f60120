import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { beforeEach, describe, expect, test } from 'vitest'
import { skipWithout } from '../../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { readHistory } from '../../files/read-history.ts'
import { recheckRun } from '../recheck-run.ts'
import { finishedTest } from '../testing/finished-test.ts'
import { HistoryFiles } from './history-files.ts'
import { RunDirectory } from './run-directory.ts'

let store: string

beforeEach(() => {
  store = temporaryDirectory('store')
})

const at = new Date('2026-11-20T16:55:00.123Z')

describe('the directory of a run', () => {
  test('has a unique name, and `latest` points to the newest', () => {
    skipWithout('posix')
    const { setup } = finishedTest().record
    const first = RunDirectory.create(store, 'bank', at)
    first.writeSetup(setup)
    expect(first.path).toMatch(/bank\/2026-11-20T16-55-00Z$/)
    const second = RunDirectory.create(store, 'bank', at)
    second.writeSetup(setup)
    expect(second.path).toMatch(/bank\/2026-11-20T16-55-00Z-2$/)
    expect(readlinkSync(join(store, 'latest'))).toBe(join('bank', '2026-11-20T16-55-00Z-2'))
    expect(readlinkSync(join(store, 'bank', 'latest'))).toBe('2026-11-20T16-55-00Z-2')
    expect(readdirSync(store).sort()).toEqual(['bank', 'latest'])
  })

  test('stores the setup and the results', () => {
    const directory = RunDirectory.create(store, 'bank', at)
    const { setup, results } = finishedTest().record
    directory.writeSetup(setup)
    expect(directory.readResults()).toBeUndefined()
    directory.writeResults(results)
    const found = new RunDirectory(join(store, 'latest'))
    expect(found.readSetup()).toEqual(setup)
    expect(found.readResults()).toEqual(results)
  })

  test('is discarded only if it is empty', () => {
    const first = RunDirectory.create(store, 'bank', at)
    writeFileSync(first.at('node-1.log'), 'no')
    RunDirectory.create(store, 'bank', at).discardEmpty()
    first.discardEmpty()
    expect(readdirSync(join(store, 'bank'))).toEqual(['2026-11-20T16-55-00Z'])
    expect(readdirSync(join(store, 'bank', '2026-11-20T16-55-00Z'))).toEqual(['node-1.log'])
  })

  test('is created even while other runs remove empty parent directories', async () => {
    const parent = join(store, 'bank')
    const program = `
      const { rmdirSync } = require('node:fs')
      for (;;) try { rmdirSync(require('node:worker_threads').workerData) } catch {}`
    const others = new Worker(program, { eval: true, workerData: parent })
    await once(others, 'online')
    for (let i = 0; i < 200; i++) RunDirectory.create(store, 'bank', at).discardEmpty()
    await others.terminate()
  })

  test('reports an error if it is missing or cannot be created', () => {
    expect(() => new RunDirectory(store).readSetup()).toThrow(
      'it has no test.json; name the directory of a run',
    )
    writeFileSync(join(store, 'file'), '')
    expect(() => RunDirectory.create(join(store, 'file'), 'bank', at)).toThrow(
      'choose another directory with --store',
    )
  })
})

describe('the history of a run', () => {
  test('is written incrementally, in two formats with the same events', async () => {
    const { history } = finishedTest().record
    const files = new HistoryFiles(store)
    for (const event of history.events) files.add(event)
    await expect
      .poll(() => readFileSync(join(store, 'history.jsonl'), 'utf8').split('\n').length)
      .toBe(history.events.length + 2)
    await files.close()
    await files.close()
    for (const name of ['history.jsonl', 'history.edn'])
      expect(readHistory(join(store, name)).events, name).toEqual(history.events)
  })

  test('reports an error if it cannot be written', async () => {
    const files = new HistoryFiles(join(store, 'nowhere'))
    await expect(files.close()).rejects.toThrow('the history could not be written: ')
  })

  test('of a custom service is not checked by a built-in workload of the same name', async () => {
    const { checkCommand: _, ...setup } = finishedTest().record.setup
    const directory = RunDirectory.create(store, 'bank', at)
    directory.writeSetup(setup)
    await expect(recheckRun(directory, new AbortController().signal)).rejects.toThrow(
      /has its own check, which is not available here: use dure check .*history\.jsonl --model/,
    )
  })

  test.for([
    [100, 'ended', 'unknown', 'Too few calls were acknowledged'],
    [90, 'ended', 'invalid', 'wrong total'],
    [100, 'broke off', 'unknown', 'The disk was full.'],
    [100, 'died', 'unknown', 'The run did not finish.'],
    [90, 'died', 'invalid', 'wrong total'],
  ] as const)(
    'with a final total of %d, of a run that %s, is rechecked as %s',
    async ([total, ending, verdict, words]) => {
      const { record } = finishedTest({ total })
      const directory = RunDirectory.create(store, 'bank', at)
      directory.writeSetup(record.setup)
      if (ending !== 'died')
        directory.writeResults({
          ...record.results,
          ...(ending === 'broke off' && { unfinished: 'The disk was full.' }),
        })
      const files = new HistoryFiles(directory.path)
      for (const event of record.history.events) files.add(event)
      await files.close()
      const again = await recheckRun(directory, new AbortController().signal)
      expect(again.record.results).toMatchObject({ verdict, faults: { kill: 1 } })
      expect(again.record.results.summary).toContain(words)
      expect(directory.readResults()).toEqual(JSON.parse(JSON.stringify(again.record.results)))
      expect(readFileSync(directory.at('index.html'), 'utf8')).toContain('<!doctype html>')
    },
  )
})
