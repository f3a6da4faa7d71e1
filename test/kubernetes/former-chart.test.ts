// suite: full
/** The values of the released charts keep their effect, and an upgrade finds the same objects and volumes. */

import { readFileSync } from 'node:fs'
import t from 'tap'
import { enterScratchFolder, keptFolder, writeJson } from '../compat/support.js'
import { objectsOf, skip } from './helm.js'

const least = { image: 'own-image:1', module: 'own-module.mjs' }
const volume = (size, name) => ({ size, storageClassName: `own-${name}-class` })
const all = {
  ...least,
  pair: 'own-pair',
  imagePullSecrets: [{ name: 'own-pull' }],
  secrets: { pair: 'own-secret', tokens: 'own-tokens', tls: 'own-tls' },
  settings: { windowMs: 770, storage: { sync: 'interval' } },
  topologyKey: 'own-zone',
  clusterDomain: 'own.test',
  nodeSelector: { pool: 'own-pool' },
  tolerations: [{ key: 'own-taint' }],
  priorityClassName: 'own-priority',
  podAnnotations: { note: 'own-note' },
  podSecurityContext: { runAsUser: 7700 },
  members: {
    volume: volume('77Gi', 'member'),
    resources: { requests: { memory: '770Mi' } },
    env: [{ name: 'OWN', value: 'own-value' }],
    minReadySeconds: 77,
    volumes: [{ name: 'extra', configMap: { name: 'own-map' } }],
    volumeMounts: [{ name: 'extra', mountPath: '/own' }],
  },
  witness: {
    port: 7700,
    volume: volume('770Mi', 'witness'),
    resources: { requests: { memory: '77Mi' } },
  },
  service: { type: 'LoadBalancer', annotations: { note: 'own-balancer' } },
  prometheus: { enabled: true, labels: { release: 'own-prometheus' } },
}
const sorted = (_, value) =>
  value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value
const facts = new Set<string>()

function record(path: string, given: unknown): void {
  const value = path.endsWith('.json') ? JSON.parse(given) : given
  if (Array.isArray(value)) for (const each of value) record(`${path}[${each?.name ?? ''}]`, each)
  else if (typeof value === 'object') for (const key in value) record(`${path}.${key}`, value[key])
  else facts.add(`${path} = ${value}`)
}

function missingFacts(version: string): string[] {
  const released = JSON.parse(readFileSync(`${keptFolder(version)}chart.json`, 'utf8'))
  return released.filter((fact: string) => !facts.has(fact))
}

enterScratchFolder()

t.test('all facts of the chart of 0.3.0 hold', { skip }, async (t) => {
  const maintenance = { ...least, maintenance: true, topologyKey: '' }
  for (const [label, values] of Object.entries({ least, all, maintenance })) {
    const args = ['--namespace', 'shop', '--values', writeJson('values.json', values)]
    for (const object of Object.values(objectsOf('bank', args))) {
      const name = `${object.kind} ${object.metadata.name}`
      record(`${label}: ${name}`, object)
      if (object.kind !== 'StatefulSet') continue
      // Kubernetes refuses any change to these fields, even an addition.
      for (const key of ['selector', 'serviceName', 'podManagementPolicy', 'volumeClaimTemplates'])
        facts.add(`${label}: ${name} ${key} = ${JSON.stringify(object.spec[key], sorted)}`)
      const { affinity, containers } = object.spec.template.spec
      facts.add(
        `${label}: ${name} runs a member: ${containers[0].args?.[0] === 'run'}, keeps its pods apart: ${affinity !== undefined}`,
      )
    }
  }
  t.same(missingFacts('0.3.0'), [])
})

const monitored = { image: 'image:1', module: 'module.mjs', prometheus: { enabled: true } }

/** Replaces the facts with the objects that these values give, and the alerts of `least`. */
function recordVariants(variants: Record<string, object>): void {
  facts.clear()
  for (const [label, values] of Object.entries(variants)) {
    const file = writeJson('values.json', values)
    const args = ['--namespace', 'shop', '--kube-version', '1.34.0', '--values', file]
    for (const object of Object.values(objectsOf('bank', args))) {
      record(`${label}: ${object.kind} ${object.metadata.name}`, object)
      if (label !== 'least' || object.kind !== 'PrometheusRule') continue
      for (const { alert, labels } of object.spec.groups.flatMap(({ rules }) => rules))
        facts.add(`alert ${alert}: ${labels?.severity}`)
    }
  }
}

t.test('all facts of the chart of 0.4.0 hold', { skip }, async (t) => {
  const all = {
    ...monitored,
    serviceAccountName: 'own-account',
    automountServiceAccountToken: true,
    podLabels: { team: 'own-team' },
    members: { stopDelaySeconds: 77 },
    service: { ipFamilyPolicy: 'RequireDualStack' },
    settings: { memoryLimitBytes: 770_000_000, service: { maxQueueMs: 770 } },
  }
  const ipv4 = {
    ...monitored,
    ipv6: false,
    members: { stopDelaySeconds: 0 },
    service: { ipFamilyPolicy: 'SingleStack' },
  }
  recordVariants({ least: monitored, all, ipv4 })
  t.same(missingFacts('0.4.0'), [])
})

t.test('all facts of the chart of 0.5.0 hold', { skip }, async (t) => {
  const archive = { url: 's3://bucket/bank', keepDays: 7 }
  const all = {
    ...monitored,
    secrets: { archive: 'own-archive' },
    settings: { storage: { archive }, operator: { rows: 'read' } },
  }
  recordVariants({ least: monitored, all })
  t.same(missingFacts('0.5.0'), [])
})
