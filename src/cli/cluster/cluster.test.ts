import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { readClusterFile, writeClusterFile } from '../../cluster/local/cluster-file.ts'
import { addressesOf, layoutOf } from '../../cluster/local/layout.ts'

const directory = temporaryDirectory('cluster')

test('node i serves HTTP on 8080 + i - 1 and peers on 7000 + i; --base-port moves both', () => {
  expect(addressesOf(layoutOf(2, undefined))).toEqual([
    { node: 1, http: '127.0.0.1:8080', peer: '127.0.0.1:7001' },
    { node: 2, http: '127.0.0.1:8081', peer: '127.0.0.1:7002' },
  ])
  expect(addressesOf(layoutOf(2, 9000))[1]).toEqual({
    node: 2,
    http: '127.0.0.1:9001',
    peer: '127.0.0.1:9102',
  })
})

test('the file comes back as it was written; without one there is no cluster', () => {
  const file = {
    format: 1,
    clusterId: 'local-1',
    nodes: 5,
    basePort: 8080,
    peerBasePort: 7000,
    initialized: [1, 2],
  } as const
  expect(readClusterFile(directory)).toBeUndefined()
  writeClusterFile(directory, file)
  expect(readClusterFile(directory)).toEqual(file)
})

test.for(['', '{', '{"format":2}', '[]'])('a file that says %j is refused with its name', (text) => {
  writeFileSync(join(directory, 'cluster.json'), text)
  expect(() => readClusterFile(directory)).toThrow(
    /cluster\.json does not describe a cluster that this version knows/,
  )
})
