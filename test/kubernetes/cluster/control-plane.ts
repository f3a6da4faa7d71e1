/** The real control plane of Kubernetes: etcd, API server, scheduler and controller manager. */

import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'
import { path, sh, until } from './host.js'

const server = 'https://127.0.0.1:6443'
const token = randomUUID()
const controllers = [
  'statefulset,disruption,endpointslice,serviceaccount,garbagecollector',
  'persistentvolume-binder,pvc-protection',
]

/** Rejects with the API's `Status`, whose `code` is the HTTP status. */
export async function api(method: string, resource: string, body?: unknown) {
  const type = method === 'PATCH' ? 'merge-patch+json' : 'json'
  const text = JSON.stringify(body) ?? ''
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': `application/${type}`,
    'content-length': Buffer.byteLength(text),
  }
  const sent = request(server + resource, { method, headers, ca: fs.readFileSync(path('api.crt')) })
  const [response] = await once(sent.end(text), 'response')
  const result = await json(response)
  if (response.statusCode < 300) return result
  throw Object.assign(new Error(result.message), result)
}

export const namespace = '/api/v1/namespaces/default'

/** Resolves with the processes once pods can be created. They must be `restricted`. */
export async function startControlPlane(): Promise<readonly ChildProcess[]> {
  const [cert, key, kubeconfig] = ['api.crt', 'api.key', 'kubeconfig'].map((name) => path(name))
  fs.writeFileSync(path('tokens.csv'), `${token},admin,1,system:masters`)
  await sh(`openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -keyout ${key} -out ${cert} \
      -addext subjectAltName=IP:127.0.0.1
    kubectl config set-cluster test --server ${server} --certificate-authority ${cert}
    kubectl config set-credentials admin --token ${token}
    kubectl config set-context test --cluster test --user admin
    kubectl config use-context test`)
  const etcd = start('etcd', `--data-dir=${path('etcd')}`)
  // The watch cache needs a later etcd than Debian's.
  // Without the WebSocket translation, `kubectl exec` reaches the node as a WebSocket, not as SPDY.
  const apiServer = start(
    'kube-apiserver',
    `--etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1
      --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16
      --tls-cert-file=${cert} --tls-private-key-file=${key} --token-auth-file=${path('tokens.csv')}
      --authorization-mode=RBAC --service-account-issuer=test --service-account-key-file=${key}
      --service-account-signing-key-file=${key} --disable-admission-plugins=TaintNodesByCondition
      --watch-cache=false --feature-gates=TranslateStreamCloseWebsocketRequests=false`,
  )
  await until('the API server answers', () => api('GET', namespace))
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
  await api('PATCH', namespace, { metadata: { labels } })
  const common = `--kubeconfig=${kubeconfig} --secure-port=0 --leader-elect=false`
  const scheduler = start('kube-scheduler', common)
  const manager = start('kube-controller-manager', `${common} --controllers=${controllers}`)
  await until('the controllers run', () => api('GET', `${namespace}/serviceaccounts/default`))
  return [manager, scheduler, apiServer, etcd]
}

function start(program: string, flags: string): ChildProcess {
  const log = fs.openSync(path(`${program}.log`), 'w')
  return spawn(program, flags.split(/\s+/), { stdio: ['ignore', log, log] })
}
