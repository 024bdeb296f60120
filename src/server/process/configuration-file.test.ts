import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { parseNodeArguments } from './node-arguments.ts'

const directory = temporaryDirectory('node')

function file(content: string | Uint8Array): string {
  const path = join(directory, 'node.json')
  writeFileSync(path, content)
  return path
}

const configuration = {
  nodeId: 2,
  clusterId: 'shop',
  directory: '/var/lib/dure',
  members: { 1: '127.0.0.1:7001', 2: '127.0.0.1:7002' },
  'log-level': 'warn',
  httpAllowedHosts: ['db.internal', 'db.example'],
  initialize: false,
}

test('a node takes its options from a file, and those of the command line win', () => {
  const path = file(JSON.stringify(configuration))
  for (const args of [
    [`--config=${path}`, '--http', '127.0.0.1:9000'],
    ['--http', '127.0.0.1:9000', '--config', path],
  ]) {
    expect(parseNodeArguments(args)).toMatchObject({
      nodeId: 2,
      clusterId: 'shop',
      members: new Map([
        [1, '127.0.0.1:7001'],
        [2, '127.0.0.1:7002'],
      ]),
      logLevel: 'warn',
      httpHostNames: ['127.0.0.1', 'db.internal', 'db.example'],
      http: { host: '127.0.0.1', port: 9000 },
      initialize: false,
    })
  }
  expect(parseNodeArguments(['--log-level', 'info', '--config', path, '--initialize'])).toMatchObject({
    logLevel: 'info',
    initialize: true,
  })
})

test('a file as Windows saves it reads like any other', () => {
  const text = JSON.stringify(configuration, undefined, 2).replaceAll('\n', '\r\n')
  for (const saved of [`\ufeff${text}`, Buffer.from(`\ufeff${text}`, 'utf16le')]) {
    expect(parseNodeArguments(['--config', file(saved)])).toMatchObject({ nodeId: 2 })
  }
})

test.for<[string, () => string, string]>([
  ['no file', () => join(directory, 'none.json'), 'cannot read the configuration file: ENOENT'],
  ['no JSON', () => file('node-id = 1'), 'is not JSON'],
  ['a list', () => file('[]'), 'holds an array of length 0'],
  ['a near name', () => file('{ "nodeid": 1 }'), 'there is no "nodeid" in a configuration'],
  ['an empty value', () => file('{ "nodeId": null }'), '"nodeId" is null'],
])('%s is refused', ([, path, message]) => {
  expect(() => parseNodeArguments(['--config', path()])).toThrow(message)
})
