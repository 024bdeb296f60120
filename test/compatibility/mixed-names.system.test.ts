import { join } from 'node:path'
import { expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { openRelease } from '../support/releases/release.ts'
import { isLong } from '../support/size.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { waitMs } from '../support/waiting.ts'

const NAMES = ['SendMail', 'mail', 'mail:welcome', 'media.send_mail']

test.runIf(isLong)(
  'a node of d0fd73ef stores and backs up queues and sagas with names that it does not accept itself',
  {
    timeout: 120_000,
  },
  async () => {
    await using cluster = await ProcessCluster.start({
      nodeCount: 1,
      program: openRelease('d0fd73ef').program,
    })
    await using dure = await open({ connect: cluster.addresses })
    for (const name of NAMES) {
      const queue = dure.queue<string, string>(name)
      const saga = dure.saga(name, (steps) => steps.jobs('send', queue, [name]))
      {
        await using _jobs = await queue.work(({ data }) => data)
        await using _runs = await saga.work()
        expect(await (await saga.start(null, { id: '1' })).result({ waitMs })).toEqual([name])
      }
      await saga.start(null, { id: '2' })
      await queue.add(name)
      await queue.schedules.put('often', { cron: '0/15 * * * *' }, name)
    }
    const get = async (path: string) => {
      const response = await fetch(`http://${cluster.httpAddresses[0]}${path}`)
      return [response.status, await response.text()]
    }
    expect(await get('/metrics')).toEqual([
      200,
      expect.stringContaining('dure_queue_jobs{queue="mail:welcome",state="waiting"} 1'),
    ])
    expect(await get('/v1/queues/mail')).toEqual([200, expect.stringContaining('"waiting":1')])
    for (const path of ['/v1/queues/mail:welcome', '/v1/sagas/SendMail/runs'])
      expect(await get(path)).toEqual([400, expect.stringContaining('use 1 to 63 characters from a-z')])

    const folder = temporaryDirectory('names')
    const [file, directory] = [join(folder, 'snapshot.dure'), join(folder, 'restored')]
    for (const args of [
      ['backup', file, '--http', cluster.httpAddresses[0]!],
      ['restore', file, '--into', directory, '--embedded'],
    ]) {
      const { code, stderr } = await runInProcess(args)
      expect(code, stderr).toBe(0)
    }
    await using restored = await open({ directory })
    for (const name of NAMES) {
      const queue = restored.queue(name)
      const saga = restored.saga(name, () => name)
      await using _runs = await saga.work()
      expect(await saga.get('2').result({ waitMs })).toBe(name)
      expect([(await queue.count()).waiting, (await queue.schedules.get('often'))?.data]).toEqual([1, name])
    }
  },
)
