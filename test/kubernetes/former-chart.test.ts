/** The values of the 0.3.0 chart keep their effect, and an upgrade finds the same objects and volumes. */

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

t.test('all facts of the chart of 0.3.0 hold', { skip }, async (t) => {
  enterScratchFolder()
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
  const released = JSON.parse(readFileSync(`${keptFolder('0.3.0')}chart.json`, 'utf8'))
  t.same(
    released.filter((fact: string) => !facts.has(fact)),
    [],
  )
})
