import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { createCertificates } from '../../src/cli/certificates/create-certificates.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { systemHas } from '../support/system-features.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { ROOT } from './compose/build-context.ts'

const unit = readFileSync(join(ROOT, 'deploy/dure.service'), 'utf8')
const setting = (name: string): string | undefined => new RegExp(`^${name}=(.*)$`, 'm').exec(unit)?.[1]

interface Start {
  /** The mode of the data directory, in octal. */
  readonly mode: string
  readonly umask: string
  readonly peerHost?: string
}

/** Runs a node with certificates until it is ready or has failed. */
async function runNode({ mode, umask, peerHost = '127.0.0.1' }: Start) {
  const parent = temporaryDirectory('unit')
  const [directory, certificates] = [join(parent, 'data'), join(parent, 'certificates')]
  mkdirSync(directory)
  chmodSync(directory, mode)
  await createCertificates({ directory: certificates, nodes: 1, hosts: [], days: 365 })
  const [peer, http] = await freePorts(2)
  const command = [
    ...[process.execPath, join(ROOT, 'bin/dure.js'), 'node', '--node-id', '1', '--cluster-id', 'shop'],
    ...['--directory', directory, '--certificates', certificates, '--initialize'],
    ...['--members', `1=${peerHost}:${peer}`, '--http', `127.0.0.1:${http}`],
  ]
  const node = spawn('sh', ['-c', `umask ${umask} && exec "$@"`, 'sh', ...command])
  onTestFinished(() => void node.kill('SIGKILL'))
  let output = ''
  node.stderr.on('data', (chunk) => (output += chunk))
  node.stdout.on('data', (chunk) => {
    output += chunk
    if (String(chunk).includes('"ready"')) node.kill()
  })
  const [code] = await once(node, 'close')
  return { code, output, directory }
}

describe.runIf(systemHas('posix'))('a node', () => {
  const ofUnit = { mode: setting('StateDirectoryMode') ?? '755', umask: setting('UMask') ?? '022' }

  test('keeps its data private with the modes of the unit', async () => {
    const { code, output, directory } = await runNode(ofUnit)
    expect(code, output).toBe(0)
    const paths = ['.', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })]
    expect(paths).toContain('identity')
    expect(paths.filter((path) => (statSync(join(directory, path)).mode & 0o077) !== 0)).toEqual([])
  })

  test('keeps the mode of a directory that it did not create, and makes its own files private', async () => {
    const { code, output, directory } = await runNode({ mode: '755', umask: '022' })
    expect(code, output).toBe(0)
    const modes = ['.', 'identity'].map((path) => (statSync(join(directory, path)).mode & 0o777).toString(8))
    expect(modes).toEqual(['755', '600'])
  })

  test('exits with 64 while its address is missing, and the unit restarts it without a limit', async () => {
    // No machine has this address, which RFC 5737 reserves. The node fails to bind it, and sends nothing.
    const { code, output } = await runNode({ ...ofUnit, peerHost: '192.0.2.1' })
    expect([code, output]).toEqual([64, expect.stringContaining('this machine has no such address')])
    const names = ['Restart', 'StartLimitIntervalSec', 'RestartPreventExitStatus', 'SuccessExitStatus']
    expect(names.map(setting)).toEqual(['on-failure', '0', undefined, undefined])
  })
})
