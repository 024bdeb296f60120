import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { createCertificates } from '../../../src/cli/certificates/create-certificates.ts'
import type { MemberStatus } from '../../../src/cluster/wire/node-status.ts'
import { hasPrerequisite } from '../../support/prerequisite.ts'
import { LocalKubernetes } from '../kubernetes/local-kubernetes.ts'
import { ROOT } from '../kubernetes/manifests.ts'

const canRunPods = hasPrerequisite({
  name: 'containers',
  isPresent:
    process.getuid?.() === 0 &&
    spawnSync('bwrap', ['--unshare-net', '--bind', '/', '/', 'ip', 'link']).status === 0,
  remedy: 'run as root, with bubblewrap and iproute2 installed',
  requiredBy: 'DURE_REQUIRE_NAMESPACES',
})
const PATIENCE = { timeout: 120_000, interval: 1_000 }
const KEYSPACES = ['plain', 'split', 'quorum', 'primary']
const WAITS = 'waiting to join the cluster'
const manual = readFileSync(join(ROOT, 'docs/operating/kubernetes.md'), 'utf8')

/** A command of Dure in a pod, which reaches the cluster through the client service. */
const commandOf = (...args: readonly string[]): string[] => [
  ...['node', '/opt/dure/node_modules/dure/bin/dure.js', ...args],
  ...['--connect', 'dure:7001', '--certificates', '/etc/dure/certificates'],
]

// Each test continues with the cluster that the previous one left.
describe.runIf(canRunPods)('the Kubernetes manifests, on local processes', () => {
  let kubernetes: LocalKubernetes

  beforeAll(() => {
    kubernetes = new LocalKubernetes()
    const args = /npx dure (certificates create .*)/.exec(manual)![1]!.split(' ')
    execFileSync(process.execPath, [join(ROOT, 'bin/dure.js'), ...args], { cwd: kubernetes.directory })
    createSecret()
  })
  afterAll(() => kubernetes.close())

  /** Puts the files that the manual selects into the secret. */
  function createSecret(): void {
    const selection = /\$\((ls certificates.*) \| sed/.exec(manual)![1]!
    execFileSync('sh', ['-ec', `cp $(${selection}) "$0"`, kubernetes.secret], { cwd: kubernetes.directory })
  }

  /** Only the pod's user and group may use what it has created on these volumes. */
  function expectPrivate(...claims: readonly string[]): void {
    for (const volume of claims.map((claim) => kubernetes.volume(claim))) {
      const modesOfOthers = readdirSync(volume).map((name) => statSync(join(volume, name)).mode & 0o007)
      expect(new Set(modesOfOthers), volume).toEqual(new Set([0]))
    }
  }

  async function dure(...args: readonly string[]): Promise<string> {
    const { code, output } = await kubernetes.runAsNode(commandOf(...args))
    expect(code, output).toBe(0)
    return output
  }

  async function voters(): Promise<number[]> {
    const { members } = JSON.parse(await dure('member', 'list', '--json')) as { members: MemberStatus[] }
    return members.filter(({ role }) => role === 'voter').map(({ node_id }) => node_id)
  }

  function start(...pods: readonly number[]): void {
    for (const pod of pods) kubernetes.startPod(pod)
  }

  async function untilReady(...pods: readonly number[]): Promise<void> {
    for (const pod of pods)
      await expect.poll(() => kubernetes.probe(pod, 'readinessProbe'), PATIENCE).toBe('passed')
  }

  async function lose(...pods: readonly number[]): Promise<void> {
    await Promise.all(pods.map((pod) => kubernetes.deletePod(pod, 'SIGKILL')))
    for (const pod of pods) kubernetes.deleteVolume(pod)
  }

  /** Waits until each pod has failed to join, and checks that it has started no node. */
  async function expectWaiting(...pods: readonly number[]): Promise<void> {
    for (const pod of pods) {
      expect(await kubernetes.probe(pod, 'readinessProbe')).not.toBe('passed')
      await expect.poll(() => kubernetes.logOf(pod), PATIENCE).toContain(WAITS)
      expect(existsSync(join(kubernetes.volume(`data-dure-${pod}`), 'node/identity'))).toBe(false)
    }
  }

  async function expectData(): Promise<void> {
    for (const keyspace of KEYSPACES)
      expect(await dure('get', 'key', '--keyspace', keyspace)).toContain('kept')
  }

  test('three pods found a cluster, although their names resolve late and one starts late', async () => {
    start(0, 1)
    for (const pod of [0, 1]) await expect.poll(() => kubernetes.logOf(pod), PATIENCE).toContain('"ready"')
    await untilReady(0, 1)
    start(2)
    await untilReady(2)
    for (const probe of ['startupProbe', 'livenessProbe'] as const)
      expect(await kubernetes.probe(2, probe)).toBe('passed')
    expect(await voters()).toEqual([1, 2, 3])
    await dure('keyspace', 'create', 'split', '--split', 'ring', '--partitions', '2')
    for (const kind of ['quorum', 'primary']) await dure('keyspace', 'create', kind, '--copy', kind)
    for (const keyspace of KEYSPACES) await dure('put', 'key', 'kept', '--keyspace', keyspace)
  })

  test("the secret has no administrator's key, and the backup job's user cannot write", async () => {
    const keys = readdirSync(kubernetes.secret).filter((name) => /^(?!node-).*\.key$/.test(name))
    expect(keys).toEqual(['backup.key'])
    await dure(.../user add backup --role \S+/.exec(manual)![0].split(' '))
    const { output } = await kubernetes.runJob('dure-backup', { command: commandOf('put', 'key', 'changed') })
    expect(output).toContain('backup may not write')
  })

  test('a rolling restart gives each pod a new address, and needs no Kubernetes API', async () => {
    await kubernetes.stopApi()
    for (const pod of [2, 1, 0]) {
      expect(await kubernetes.deletePod(pod, 'SIGTERM')).toBe(0)
      await dure('put', 'restarted', `${pod}`)
      start(pod)
      await untilReady(pod)
    }
    kubernetes.startApi()
    expect(await voters()).toEqual([1, 2, 3])
  })

  test('pod 0 rejoins under a new id after it has lost its volume', async () => {
    await lose(0)
    start(0)
    await untilReady(0)
    expect(await voters()).toEqual([2, 3, 4])
    await expectData()
  })

  test('with the others down, pod 0 waits for them, and a lone node is live but not ready', async () => {
    await kubernetes.deleteAllPods()
    kubernetes.deleteVolume(0)
    start(0)
    await expectWaiting(0)
    expect(await kubernetes.deletePod(0, 'SIGTERM')).toBe(0)
    start(0, 1)
    await expect.poll(() => kubernetes.probe(1, 'livenessProbe'), PATIENCE).toBe('passed')
    expect(await kubernetes.probe(1, 'readinessProbe')).toContain('no leader')
    await expectWaiting(0)
    start(2)
    await untilReady(0, 1, 2)
    expect(await voters()).toEqual([2, 3, 5])
    await expectData()
  })

  test('a pod that loses its volume after the claims were deleted does not return as its former self', async () => {
    await lose(1)
    kubernetes.deleteConfigMaps()
    start(1)
    await untilReady(1)
    expect(await voters()).toEqual([3, 5, 6])
  })

  test('two more pods join at once', async () => {
    start(3, 4)
    await untilReady(3, 4)
    expect(await voters()).toEqual([3, 5, 6, 7, 8])
  })

  test('pods leave as the manual describes', async () => {
    for (const pod of [4, 3]) {
      await dure('member', 'remove', /joining the cluster as node (\d+)/.exec(kubernetes.logOf(pod))![1]!)
      await lose(pod)
    }
    expect(await voters()).toEqual([3, 5, 6])
  })

  test('the backup job writes a backup and deletes only old ones', async () => {
    await expectData()
    expect(await kubernetes.runJob('dure-backup')).toMatchObject({ code: 0 })
    const backups = kubernetes.volume('dure-backups')
    const old = join(backups, '20000101T000000Z.dure')
    writeFileSync(old, '')
    utimesSync(old, 0, 0)
    await dure('put', 'backed-up', 'yes')
    await expect.poll(async () => (await kubernetes.runJob('dure-backup')).code).toBe(0)
    expect(readdirSync(backups)).toHaveLength(2)
    expect(existsSync(old)).toBe(false)
    expectPrivate('dure-backups', 'data-dure-0')
  })

  test('two pods without volumes found nothing, and join the survivor after a recovery', async () => {
    // The restart records the claims again that an earlier test has deleted.
    await kubernetes.deleteAllPods()
    start(0, 1, 2)
    await untilReady(0, 1, 2)
    await lose(0, 1)
    start(0, 1)
    await expectWaiting(0, 1)
    await kubernetes.deleteAllPods()
    const edit = (json: string) => json.replace('data-survivor', 'data-dure-2')
    expect(await kubernetes.runJob('dure-recover', { edit })).toMatchObject({ code: 0 })
    expectPrivate('data-dure-2')
    start(0, 1, 2)
    await untilReady(0, 1, 2)
    expect(await voters()).toEqual([3, 9, 10])
    await expectData()
  })

  test('three pods without volumes found nothing', async () => {
    await lose(0, 1, 2)
    start(0, 1, 2)
    await expectWaiting(0, 1, 2)
    await kubernetes.deleteAllPods()
    const refused = await kubernetes.runJob('dure-restore')
    expect(refused).toMatchObject({ code: 1, output: expect.stringContaining('needs an empty volume') })
  })

  test('the restore job fills pod 0 in a new namespace, and the others join it', async () => {
    for (const pod of [0, 1, 2]) kubernetes.deleteVolume(pod)
    kubernetes.deleteConfigMaps()
    expect(await kubernetes.runJob('dure-restore')).toMatchObject({ code: 0 })
    expectPrivate('data-dure-0')
    start(1, 2)
    await expectWaiting(1, 2)
    start(0)
    await untilReady(0, 1, 2)
    expect(await voters()).toEqual([1, 4, 5])
    expect(await dure('get', 'backed-up')).toContain('yes')
    await expectData()
    expect(await kubernetes.runJob('dure-backup')).toMatchObject({ code: 0 })
  })

  test('expired certificates make a pod unready, but do not restart it', async () => {
    const directory = join(kubernetes.directory, 'certificates')
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - 2 * 86_400_000)
    await createCertificates({ directory, nodes: 3, hosts: [], days: 1 })
    clock.mockRestore()
    createSecret()
    // The stand-in copies a secret when a pod starts.
    await kubernetes.deleteAllPods()
    start(0)
    await expect.poll(() => kubernetes.probe(0, 'livenessProbe'), PATIENCE).toBe('passed')
    expect(await kubernetes.probe(0, 'readinessProbe')).toContain('certificate has expired')
  })
})
