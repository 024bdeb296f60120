import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { IStatefulSet } from 'kubernetes-models/apps/v1/StatefulSet'
import type { IPodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget'
import type { IService } from 'kubernetes-models/v1/Service'
import { expect, test } from 'vitest'
import { kustomization, MANIFESTS, type Manifest, manifest, ROOT, readYaml } from './manifests.ts'

const files = readdirSync(MANIFESTS).filter((name) => name.endsWith('.yaml') && name !== 'kustomization.yaml')
const objects = files.flatMap((file) => readYaml(file))
const statefulSet = manifest<IStatefulSet>('StatefulSet', 'dure').spec!

/** The module that `kubernetes-models` generates from Kubernetes' OpenAPI schema of this kind. */
const modelOf = ({ apiVersion, kind }: Manifest): string => `kubernetes-models/${apiVersion}/${kind}`

async function validate(object: Manifest): Promise<void> {
  const Model = (await import(modelOf(object)))[object.kind]
  new Model(object).validate()
}

test.each(objects)('$kind $metadata.name matches the schema of Kubernetes', validate)

test('the schema check rejects a wrong value', async () => {
  const wrong = { ...manifest<Manifest>('StatefulSet', 'dure'), spec: { ...statefulSet, replicas: 1.5 } }
  await expect(validate(wrong)).rejects.toThrow('replicas')
})

// The schemas allow unknown fields, but the compiler rejects them in the types that are generated from the schemas.
test('no manifest has a field that Kubernetes does not know', () => {
  const misspelled = { ...manifest<Manifest>('Service', 'dure'), spec: { ports: [{ port: 1, nmae: 'a' }] } }
  const lines = [...objects, misspelled].map(
    (object) => `;(${JSON.stringify(object)}) satisfies import('${modelOf(object)}').I${object.kind}`,
  )
  mkdirSync(join(ROOT, 'node_modules/.cache'), { recursive: true })
  const directory = mkdtempSync(join(ROOT, 'node_modules/.cache/manifests-'))
  try {
    writeFileSync(join(directory, 'manifests.mts'), lines.join('\n'))
    const options = ['--ignoreConfig', '--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext']
    const compiler = join(ROOT, 'node_modules/typescript/bin/tsc')
    const { stdout } = spawnSync(process.execPath, [compiler, ...options, 'manifests.mts'], {
      cwd: directory,
      encoding: 'utf8',
    })
    expect(stdout.trim().split('\n')).toEqual([expect.stringContaining('nmae')])
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})

test('the kustomization includes every manifest and script', () => {
  expect([...kustomization.resources, 'restore-volume.yaml'].toSorted()).toEqual(files)
  const scripts = readdirSync(join(MANIFESTS, 'scripts')).map((name) => `scripts/${name}`)
  expect(kustomization.configMapGenerator[0]!.files).toEqual(scripts)
})

test('pods start together and find each other before they are ready', () => {
  expect(statefulSet.podManagementPolicy).toBe('Parallel')
  expect(manifest<IService>('Service', statefulSet.serviceName!).spec).toMatchObject({
    clusterIP: 'None',
    publishNotReadyAddresses: true,
  })
})

test('the services, the budget and the spreading rules select the pods', () => {
  const { metadata, spec } = statefulSet.template
  const selectors = [
    statefulSet.selector.matchLabels,
    ...['dure', 'dure-peers'].map((name) => manifest<IService>('Service', name).spec!.selector),
    manifest<IPodDisruptionBudget>('PodDisruptionBudget', 'dure').spec!.selector!.matchLabels,
    spec!.topologySpreadConstraints![0]!.labelSelector!.matchLabels,
    spec!.affinity!.podAntiAffinity!.requiredDuringSchedulingIgnoredDuringExecution![0]!.labelSelector!
      .matchLabels,
  ]
  for (const selector of selectors) expect(selector).toEqual(metadata!.labels)
})

test('the volume for a restore is the one that the StatefulSet would create', () => {
  const { metadata, spec } = statefulSet.volumeClaimTemplates![0]!
  expect(readYaml('restore-volume.yaml')).toMatchObject([
    { metadata: { ...metadata, name: `${metadata!.name}-dure-0` }, spec },
  ])
})
