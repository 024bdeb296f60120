import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { IPod } from 'kubernetes-models/v1/Pod'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { hasPrerequisite } from '../../../support/prerequisite.ts'
import { MANIFESTS, ROOT } from '../manifests.ts'
import { ControlPlane, PATIENCE } from './control-plane.ts'

const hasKubernetes = hasPrerequisite({
  name: 'a Kubernetes control plane',
  isPresent: process.env.KUBE_BIN !== undefined,
  remedy: 'run `npm run test:long -- kubernetes`, or set KUBE_BIN',
})
const guide = readFileSync(join(ROOT, 'docs/operating/kubernetes.md'), 'utf8')
const repairs = guide.split('### An update that does not proceed')[1]!.split('\n## ')[0]!
const [forAllPods, forOnePod] = Array.from(repairs.matchAll(/```sh\n([^`]*)\n```/g), ([, lines]) =>
  lines!.split('\n'),
)
const ZONE = 'topology.kubernetes.io/zone'

// Each test continues with the cluster that the previous one left.
describe.runIf(hasKubernetes).each([false, true])('with MaxUnavailableStatefulSet=%s', (hasGate) => {
  let plane: ControlPlane

  beforeAll(async () => {
    plane = new ControlPlane(process.env.KUBE_BIN!)
    await plane.start(`MaxUnavailableStatefulSet=${hasGate}`)
    await plane.shell('kubectl create namespace dure')
    await plane.shell('kubectl label namespace dure pod-security.kubernetes.io/enforce=restricted')
  }, 2 * PATIENCE.timeout)
  afterAll(() => plane.close())

  const pods = async (selector = 'app.kubernetes.io/name=dure'): Promise<IPod[]> =>
    JSON.parse(await plane.shell(`kubectl get pod -l ${selector} -o json`)).items
  const tags = async () => (await pods()).map(({ spec }) => spec!.containers[0]!.image!.split(':')[1])
  const untilTags = (...expected: readonly string[]) => expect.poll(tags, PATIENCE).toEqual(expected)
  const volumes = () => plane.shell("kubectl get pvc -o 'jsonpath={.items[*].metadata.uid}'")

  /** Applies the manifests with another image, and waits until the controller has acted on them. */
  async function apply(tag: string): Promise<void> {
    const original = readFileSync(join(MANIFESTS, 'kustomization.yaml'), 'utf8')
    plane.write('deploy/kubernetes/kustomization.yaml', original.replace('your-tag', tag))
    await plane.shell('kubectl apply -k deploy/kubernetes --validate=strict --warnings-as-errors')
    const generation = await plane.shell("kubectl get statefulset/dure -o 'jsonpath={.metadata.generation}'")
    await plane.shell(
      `kubectl wait statefulset/dure --for 'jsonpath={.status.observedGeneration}=${generation}' --timeout 2m`,
    )
  }

  /** Reports, as a kubelet would, that these pods have been ready for longer than `minReadySeconds`. */
  async function reportReady(...ordinals: readonly number[]): Promise<void> {
    const ready = { type: 'Ready', status: 'True', lastTransitionTime: '2020-01-01T00:00:00Z' }
    const patch = JSON.stringify({ status: { phase: 'Running', conditions: [ready] } })
    for (const ordinal of ordinals)
      await plane.shell(`kubectl patch pod dure-${ordinal} --subresource status --type merge -p '${patch}'`)
  }

  test('the manifests apply, and their pods meet the restricted standard', async () => {
    await apply('wrong')
    await untilTags('wrong', 'wrong', 'wrong')
    const plain = plane.shell(
      'kubectl run plain --image none --overrides \'{"spec":{"serviceAccountName":"dure"}}\'',
    )
    await expect(plain).rejects.toThrow('violates PodSecurity')
  })

  test("a correction reaches pods without a majority by the guide's step, and they keep their volumes", async () => {
    const before = await volumes()
    await apply('first')
    await untilTags('wrong', 'wrong', hasGate ? 'wrong' : 'first')
    const [list, remove, awaitRollout] = forAllPods!
    expect((await plane.shell(list!)).match(/ 0\/1 /g)).toHaveLength(3)
    await plane.shell(remove!)
    await untilTags('first', 'first', 'first')
    await reportReady(0, 1, 2)
    await plane.shell(awaitRollout!)
    expect(await volumes()).toBe(before)
  })

  test('a wrong update stops at one pod, and its correction replaces the pods one at a time', async () => {
    await apply('wrong-again')
    await untilTags('first', 'first', 'wrong-again')
    await apply('second')
    if (hasGate) {
      expect(await tags()).toEqual(['first', 'first', 'wrong-again'])
      await plane.shell(forOnePod![0]!)
    }
    await untilTags('first', 'first', 'second')
    await reportReady(2)
    await untilTags('first', 'second', 'second')
    await reportReady(1)
    await untilTags('second', 'second', 'second')
  })

  test('the service account can create and read claims, but not change or delete them', async () => {
    const asPod = (words: string) => plane.shell(`kubectl --as system:serviceaccount:dure:dure ${words}`)
    await asPod('create configmap dure-node-1')
    await asPod('get configmap dure-node-1')
    await expect(asPod('create configmap dure-node-1')).rejects.toThrow('already exists')
    for (const words of ['label configmap dure-node-1 a=b', 'delete configmap dure-node-1', 'get secrets'])
      await expect(asPod(words)).rejects.toThrow('Forbidden')
  })

  test("the guide's commands create each job, and its pod is admitted", async () => {
    const lines = guide.match(/kubectl -n dure create job (?:[^`\n]*\|\n)?[^`\n]*/g)!
    for (const line of lines) await plane.shell(line)
    const jobs = async () => (await pods('job-name')).map(({ metadata }) => metadata!.labels!['job-name'])
    await expect.poll(jobs, PATIENCE).toEqual(['backup-now', 'first-backup', 'recover', 'restore'])
  })

  test('the pods are scheduled in three zones, although one zone has room for all', async () => {
    const machines = ['a-1', 'a-2', 'a-3', 'b-1', 'c-1']
    const allocatable = (name: string) => ({ cpu: '64', memory: name < 'b' ? '256Gi' : '8Gi', pods: '20' })
    await plane.create(
      machines.flatMap((name) => [
        {
          apiVersion: 'v1',
          kind: 'Node',
          metadata: { name, labels: { 'kubernetes.io/hostname': name, [ZONE]: name[0] } },
          status: { allocatable: allocatable(name) },
        },
        {
          apiVersion: 'v1',
          kind: 'PersistentVolume',
          metadata: { name },
          spec: {
            accessModes: ['ReadWriteOnce'],
            capacity: { storage: '10Gi' },
            csi: { driver: 'test', volumeHandle: name },
          },
        },
      ]),
    )
    plane.startScheduler()
    const zones = async () => (await pods()).map(({ spec }) => spec!.nodeName?.[0]).toSorted()
    await expect.poll(zones, PATIENCE).toEqual(['a', 'b', 'c'])
  })
})
