import t from 'tap'
import { events, keys } from '../types/operator-names.js'
import { undocumented } from './documents.js'

t.same(undocumented(Object.keys(keys)), [], 'every status key is documented')
t.same(undocumented(Object.keys(events)), [], 'every event is documented')
