import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { ICronJob } from 'kubernetes-models/batch/v1/CronJob'
import { expect, test } from 'vitest'
import { skipWithout } from '../../support/system-features.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { MANIFESTS, manifest } from './manifests.ts'

test('the backup job makes room on a full volume, and keeps the newest backup however old it is', () => {
  skipWithout('posix')
  const programs = temporaryDirectory('backup-job')
  const volume = join(programs, 'volume')
  mkdirSync(volume)
  // It stands in for `dure backup` on a volume with room for three files.
  writeFileSync(join(programs, 'node'), `#!/bin/sh\n[ $(ls ${volume} | wc -l) -lt 3 ] && touch "$3"\n`, {
    mode: 0o755,
  })
  for (const day of [1, 2, 3]) {
    writeFileSync(join(volume, `1970010${day}.dure`), '')
    utimesSync(join(volume, `1970010${day}.dure`), day * 86_400, day * 86_400)
  }
  const { jobTemplate } = manifest<ICronJob>('CronJob', 'dure-backup').spec!
  const [shell, ...args] = jobTemplate.spec!.template.spec!.containers[0]!.command!
  const env = { PATH: `${programs}:${process.env.PATH}`, KEEP_DAYS: '14' }
  const { status } = spawnSync(
    shell!,
    args.map((each) => each.replaceAll('/backups', volume)),
    { env },
  )
  expect([status, readdirSync(volume)]).toEqual([0, ['19700103.dure', expect.stringMatching(/Z\.dure$/)]])
})

test.each([
  [3, [], false],
  [3, [2], true],
  [3, [2, 3], false],
  [5, [2], false],
  [5, [2, 3], true],
  [1, [], false],
])('of %i voters with %j down, node 1 delays its stop: %s', async (voters, unreachable, waits) => {
  const { isIndispensable } = await import(pathToFileURL(join(MANIFESTS, 'scripts/votes.mjs')).href)
  const members = Array.from({ length: voters }, (_, i) => ({ node_id: i + 1, role: 'voter' }))
  expect(isIndispensable({ node_id: 1, members, unreachable })).toBe(waits)
})

test.each([
  [3, 2, true],
  [5, 2, true],
  [3, 1, false],
  [3, 9, false],
  [2, 2, false],
])('of %i voters, node 1 delays its stop while node %i catches up: %s', async (voters, node, waits) => {
  const { isIndispensable } = await import(pathToFileURL(join(MANIFESTS, 'scripts/votes.mjs')).href)
  const members = Array.from({ length: voters }, (_, i) => ({ node_id: i + 1, role: 'voter' }))
  members.push({ node_id: 9, role: 'learner' })
  expect(isIndispensable({ node_id: 1, members, unreachable: [], catching_up: [{ node }] })).toBe(waits)
})
