import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { open } from '../../app/open.ts'
import { recordingLogger } from '../../blocks/core/testing/recording-logger.ts'
import { runInProcess } from '../../cli/testing/run-in-process.ts'
import { freePorts } from '../../proof/clusters/free-ports.ts'
import { createLog } from '../../server/log/log.ts'
import { parseNodeArguments } from '../../server/process/node-arguments.ts'
import { runNode } from '../../server/process/run-node.ts'
import { writeClusterFile } from './cluster-file.ts'
import { layoutOf } from './layout.ts'

let directory: string
beforeEach(() => {
  directory = temporaryDirectory('directory')
})

async function useInOneProcess(): Promise<void> {
  await using dure = await open({ directory })
  await dure.keyspace('default').put('a', 1)
}

function useForCluster(): void {
  writeClusterFile(directory, { format: 1, clusterId: 'local-1', ...layoutOf(1, 26_900), initialized: [1] })
  mkdirSync(join(directory, 'node-1'))
}

async function startNode(): Promise<unknown> {
  const [peer, http] = await freePorts(2)
  const args = `--node-id 1 --cluster-id shop --initialize --members 1=127.0.0.1:${peer} --http 127.0.0.1:${http}`
  const given = parseNodeArguments([...args.split(' '), '--directory', directory])
  return runNode(given, createLog({ level: 'error' }), (reason) => {
    throw reason
  })
}

test('dure up and dure node refuse the directory of a single process, and say how to migrate its data', async () => {
  await useInOneProcess()
  const before = readdirSync(directory)
  const { stderr } = await runInProcess(['up', '--directory', directory])
  expect(stderr).toContain(`dure copy --from ${directory} --to NEW`)
  await expect(startNode()).rejects.toThrow('holds the data of a single process')
  expect(readdirSync(directory)).toEqual(before)
})

test('a single process and dure node refuse the directory of a cluster', async () => {
  useForCluster()
  await expect(open({ directory })).rejects.toThrow('holds a cluster of dure up')
  await expect(startNode()).rejects.toThrow('holds a cluster of dure up')
  expect(readdirSync(directory)).not.toContain('identity')
})

test('commands refuse a directory that holds both, and a program keeps its data with a warning', async () => {
  await useInOneProcess()
  useForCluster()
  for (const command of [['up'], ['get', 'a'], ['backup', join(directory, 'backup.dure')]]) {
    const { stderr } = await runInProcess([...command, '--directory', directory])
    expect(stderr).toContain('holds two separate stores')
  }
  const logger = recordingLogger()
  await using dure = await open({ directory, logger })
  expect((await dure.keyspace('default').get('a')).value).toBe(1)
  expect(JSON.stringify(logger.entries)).toContain('ambiguous-directory')
})
