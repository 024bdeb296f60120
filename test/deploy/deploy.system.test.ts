import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const root = join(import.meta.dirname, '../..')
const example = (name: string): string => join(root, 'deploy', name)

test('the configuration in the deployment guide matches the example, and a node accepts it', () => {
  const page = readFileSync(join(root, 'docs/operating/deploy.md'), 'utf8')
  const shown = /```json\n([\s\S]*?)```/.exec(page)![1]!
  const written = readFileSync(example('node.json'), 'utf8')
  expect(JSON.parse(shown)).toEqual(JSON.parse(written))
  expect(parseNodeArguments(['--config', example('node.json')])).toMatchObject({
    nodeId: 1,
    listen: '10.0.0.1:7001',
    initialize: true,
  })
})

const analyze = '/usr/bin/systemd-analyze'
test.skipIf(!existsSync(analyze))('systemd-analyze accepts the unit file', () => {
  const directory = temporaryDirectory('unit')
  // systemd-analyze requires the executable to exist.
  const unit = readFileSync(example('dure.service'), 'utf8').replace('/usr/bin/node', process.execPath)
  writeFileSync(join(directory, 'dure.service'), unit)
  execFileSync(analyze, ['verify', join(directory, 'dure.service')], { stdio: 'pipe' })
})
