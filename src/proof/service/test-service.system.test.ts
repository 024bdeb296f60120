import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test, vi } from 'vitest'
import { skipWithout } from '../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { freePorts } from '../clusters/free-ports.ts'
import { type ChildCommand, childProcesses } from '../clusters/processes/child-processes.ts'
import { checkLinearizable } from '../verify/linearizability/check-linearizable.ts'
import { models } from '../verify/linearizability/models/models.ts'
import { mix, repeat } from '../workloads/generator/combinators.ts'
import type { ServiceTest } from './service-test.ts'
import { testService } from './test-service.ts'

const store = temporaryDirectory('service')

/**
 * Builds a test of an in-memory register. With `isWrong`, every read returns a value that was never written, so the
 * test detects the bug even if a busy machine completes only one read.
 */
function register(name: string, isWrong: boolean): ServiceTest {
  let held: number | null = null
  let written = 0
  return {
    name,
    store,
    seed: 1,
    timeLimitMs: 500,
    ratePerSecond: 400,
    load: mix([repeat(() => ({ f: 'read', value: null })), repeat(() => ({ f: 'write', value: written++ }))]),
    open: () => ({
      async invoke({ f, value }) {
        if (f === 'write') held = value as number
        return { type: 'ok', value: f === 'read' && isWrong ? -1 : held }
      },
    }),
    check: (history) => checkLinearizable(history, models.register({ initial: null })),
  }
}

describe('a test of a service', () => {
  test('passes a correct service, and saves the history and the results', async () => {
    const run = await testService({ ...register('right', false), atLeast: { read: 5, write: 5 } })
    expect(run.verdict, run.text).toBe('valid')
    expect(run.text).toContain('right on a service of your own, in ')
    for (const file of ['history.jsonl', 'results.json', 'index.html'])
      expect(existsSync(join(run.directory, file)), file).toBe(true)
    // `results.json` must hold only counts, because the history is stored in a separate file.
    const results = JSON.parse(readFileSync(join(run.directory, 'results.json'), 'utf8'))
    expect(results).not.toHaveProperty('history')
    expect(results).toMatchObject({ verdict: 'valid', calls: { read: expect.anything() } })
  })

  test('detects an incorrect service', async () => {
    const run = await testService(register('wrong', true))
    expect(run.verdict).toBe('invalid')
    expect(run.text).toMatch(/^invalid {2}/)
  })

  test('has the verdict unknown if too few calls were acknowledged', async () => {
    const run = await testService({ ...register('idle', false), atLeast: { read: 1_000_000 } })
    expect(run.verdict).toBe('unknown')
    expect(run.summary).toContain('Too few calls were acknowledged')
  })

  test('retries prepare until the service is reachable', async () => {
    let attempts = 0
    const prepare = async () => {
      if (++attempts < 3) throw new Error('connect ECONNREFUSED')
    }
    expect((await testService({ ...register('late', false), prepare })).verdict).toBe('valid')
    expect(attempts).toBe(3)
  })
})

describe('child processes', () => {
  const serving = (port: number): ChildCommand => ({
    name: 'web',
    command: [
      process.execPath,
      '-e',
      `require('http').createServer((_, r) => r.end('ok')).listen(${port}, '127.0.0.1')`,
    ],
    ready: () => fetch(`http://127.0.0.1:${port}`),
  })

  test('can be killed, restarted, paused and resumed, and are stopped on disposal', async () => {
    skipWithout('posix')
    const [port] = await freePorts(1)
    const asks = () => fetch(`http://127.0.0.1:${port}`, { signal: AbortSignal.timeout(500) })
    {
      await using web = await childProcesses([serving(port!)])
      expect(web.nodes).toEqual(['web'])
      await web.kill('web')
      await web.kill('web')
      await expect(asks()).rejects.toThrow()
      await web.start('web')
      expect(await (await asks()).text()).toBe('ok')
      await web.pause('web')
      await expect(asks()).rejects.toThrow()
      await web.resume('web')
      await expect.poll(async () => (await asks()).status).toBe(200)
    }
    await expect(asks()).rejects.toThrow()
  })

  test('report an error if they exit before they are ready, or cannot be started', async () => {
    const command = (...words: [string, ...string[]]): ChildCommand[] => [
      { name: 'web', command: words, ready: () => Promise.reject(new Error('not yet')) },
    ]
    await expect(childProcesses(command(process.execPath, '-e', 'process.exit(3)'))).rejects.toThrow(
      'web exited before it was ready (exit code 3)',
    )
    // Keep the child's error message out of the test output. The child inherits `process.stderr`, so stub that while
    // the child is spawned.
    const stderr = vi.spyOn(process, 'stderr', 'get').mockReturnValue('ignore' as never)
    const missing = childProcesses(command('/no/such/program'))
    stderr.mockRestore()
    await expect(missing).rejects.toThrow('web could not be started')
  })
})

test('a misspelled time limit is refused before the load starts', async () => {
  const test = { ...register('limited', false), timeLimitMs: undefined, time_limit_ms: 500 }
  await expect(testService(test as unknown as ServiceTest)).rejects.toThrow('did you mean "timeLimitMs"?')
})
