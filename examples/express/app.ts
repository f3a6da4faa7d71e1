/** An ordinary Express application, whose session store is a pair. Arguments: PORT ENDPOINT... */

import express from 'express'
import session, { type SessionData } from 'express-session'
import { connect } from 'hotpair/client'
import type { service } from './sessions.js'

declare module 'express-session' {
  interface SessionData {
    user: string
  }
}

const [port = '3000', ...given] = process.argv.slice(2)
const endpoints = given.length > 0 ? given : ['127.0.0.1:7500', '127.0.0.1:7501']
const client = await connect<typeof service>({ endpoints })
const maxAge = 24 * 3_600_000

type Done = (error?: unknown, data?: SessionData | null) => void
const untilOf = ({ cookie }: SessionData) => new Date(cookie.expires ?? Date.now() + maxAge)

class PairStore extends session.Store {
  get(id: string, done: Done): void {
    const parse = (json: string | null) => json && JSON.parse(json)
    client
      .query('get', id)
      .then(parse)
      .then((data) => done(null, data), done)
  }

  set(id: string, data: SessionData, done: Done = () => {}): void {
    client
      .call('set', { id, json: JSON.stringify(data), until: untilOf(data) })
      .then(() => done(), done)
  }

  override touch(id: string, data: SessionData, done: Done = () => {}): void {
    client.call('touch', { id, until: untilOf(data) }).then(() => done(), done)
  }

  destroy(id: string, done: Done = () => {}): void {
    client.call('destroy', id).then(() => done(), done)
  }
}

const secret = process.env['SESSION_SECRET'] ?? crypto.randomUUID()
const options = { secret, cookie: { maxAge }, resave: false, saveUninitialized: false }
express()
  .use(session({ ...options, store: new PairStore() }))
  // A real application checks a password first.
  .post('/login/:user', (request, response, next) =>
    request.session.regenerate((error) => {
      if (error) return next(error)
      request.session.user = request.params.user
      request.session.save((failure) => (failure ? next(failure) : response.end()))
    }),
  )
  .post('/logout', (request, response, next) =>
    request.session.destroy((error) => (error ? next(error) : response.end())),
  )
  .get('/me', (request, response) => response.json({ user: request.session.user ?? null }))
  .listen(Number(port), '127.0.0.1', (error) => console.log(error ?? `listening on ${port}`))
