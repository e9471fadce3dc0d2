// @confluentinc/schemaregistry and @kafkajs/confluent-schema-registry: `node schemas.js BOOTSTRAP PREFIX`; see
// schemas.rs. kafkajs carries the records of both.
'use strict'

const assert = require('node:assert/strict')
const { readFileSync } = require('node:fs')
const protobuf = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const confluent = require('@confluentinc/schemaregistry')
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')
const { CompressionTypes, Kafka, Partitioners, logLevel } = require('kafkajs')

const [bootstrap, prefix] = process.argv.slice(2)
const { SCHEMAS_URL, SCHEMAS_SOURCES, SCHEMAS_DESCRIPTORS, SCHEMAS_STEP, SCHEMAS_TOPICS } = process.env
const { orders, scan } = JSON.parse(readFileSync(`${SCHEMAS_SOURCES}/values.json`))
const formats = {
  avro: { extension: 'avsc', reference: 'shop.Customer', serde: 'Avro' },
  protobuf: { extension: 'proto', reference: 'customer.proto', serde: 'Protobuf' },
  json: { extension: 'json', reference: 'customer.json', serde: 'Json' },
}
const versions = [['v1', orders[0]], ['v2', orders[1]]]
const patienceMs = 20_000
const byId = ['confluent.value.schema.validation']
const byPayload = [...byId, 'thalweg.value.payload.validation']
const { VALUE } = confluent.SerdeType

const retry = { initialRetryTime: 50, retries: 8 }
const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING, retry })
const admin = kafka.admin()
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })

// A new client has empty caches, so its answers are the registry's.
const client = (path = '') => new confluent.SchemaRegistryClient({ baseURLs: [SCHEMAS_URL + path] })
const kafkajsClient = () => new SchemaRegistry({ host: SCHEMAS_URL })

async function check(name, body) {
  try {
    await body()
    console.log(`ok ${name}`)
  } catch (error) {
    process.exitCode = 1
    console.error(error.stack)
    console.log(`not ok ${name}: ${String(error).replaceAll('\n', ' ')}`)
  }
}

async function create(label, settings = byPayload) {
  const topic = prefix + label
  await admin.createTopics({ topics: [{ topic, configEntries: settings.map((name) => ({ name, value: 'true' })) }] })
  return topic
}

const send = (topic, message) => producer.send({ topic, messages: [message], compression: CompressionTypes.GZIP })
const invalid = (topic, message) => assert.rejects(send(topic, message), { code: 87 })
const refused = (errorCode, promise) => assert.rejects(promise, { errorCode })

// A schema without its format, which the two libraries name differently.
function schemaOf(format, file, customerSubject) {
  const schema = readFileSync(`${SCHEMAS_SOURCES}/${format}/${file}.${formats[format].extension}`, 'utf8')
  const references = customerSubject && [{ name: formats[format].reference, subject: customerSubject, version: 1 }]
  return { schema, references }
}

function descriptors(file) {
  const set = protobuf.fromBinary(FileDescriptorSetSchema, readFileSync(`${SCHEMAS_DESCRIPTORS}/${file}.pb`))
  return protobuf.createFileRegistry(set)
}

async function serialize(topic, format, settings, value) {
  const serializer = new confluent[`${formats[format].serde}Serializer`](client(), VALUE, settings)
  const headers = {}
  return { value: await serializer.serialize(topic, value, headers), headers }
}

// The serializer registers the message's file and its imports.
function serializeMessage(topic, settings, file, name, value) {
  const registry = descriptors(file)
  const message = protobuf.fromJson(registry.getMessage(name), value)
  return serialize(topic, 'protobuf', { ...settings, registry, autoRegisterSchemas: true }, message)
}

async function registerAndSerialize(topic, format, settings, file, order) {
  if (format === 'protobuf') {
    return serializeMessage(topic, { ...settings, normalizeSchemas: true }, file, 'shop.Order', order)
  }
  const [schemaType, customer] = [format.toUpperCase(), `${prefix}confluent-customer-${format}`]
  await client().register(customer, { schemaType, ...schemaOf(format, 'customer') })
  await client().register(`${topic}-value`, { schemaType, ...schemaOf(format, file, customer) })
  return serialize(topic, format, { ...settings, useLatestVersion: true }, order)
}

async function writeConfluent(writer, format, settings) {
  const topic = await create(`${writer}-${format}`)
  for (const [file, order] of versions) {
    const message = await registerAndSerialize(topic, format, settings, file, order)
    assert.deepEqual(Object.keys(message.headers), settings.schemaIdSerializer ? ['__value_schema_id'] : [])
    await send(topic, message)
    await invalid(topic, { ...message, value: message.value.subarray(0, -1) })
  }
  await refused(40901, registerAndSerialize(topic, format, settings, 'incompatible', { quantity: 'many' }))
  assert.deepEqual(await client().getAllVersions(`${topic}-value`), [1, 2])
}

// Auto-registration derives Avro and JSON schemas from the value.
async function writeDerived(format) {
  const topic = await create(`confluent-derived-${format}`)
  await send(topic, await serialize(topic, format, { autoRegisterSchemas: true }, orders[0]))
  await refused(40901, serialize(topic, format, { autoRegisterSchemas: true }, { ...orders[0], quantity: 'many' }))
}

async function administerConfluent() {
  const subject = `${prefix}confluent-settings`
  const [int, string] = [{ schema: '"int"' }, { schema: '"string"', metadata: { properties: { major: '2' } } }]
  const { id, guid } = await client().registerFullResponse(subject, int)
  await check('confluent-lookups', async () => {
    assert.deepEqual([await client().getId(subject, int), await client().getVersion(subject, int)], [id, 1])
    assert.equal((await client().getByGuid(guid)).schema, int.schema)
    assert.equal((await client().getSchemaMetadata(subject, 1)).guid, guid)
    assert.ok((await client().getAllSubjects()).includes(subject))
    await refused(40403, client().getId(subject, string))
  })
  await check('confluent-config', async () => {
    assert.equal(await client().testSubjectCompatibility(subject, string), false)
    assert.equal(await client().testCompatibility(subject, 1, { schema: '"long"' }), true)
    await client().updateConfig(subject, { compatibility: 'NONE' })
    assert.equal((await client().getConfig(subject)).compatibilityLevel, 'NONE')
    assert.equal((await client().getDefaultConfig()).compatibilityLevel, 'BACKWARD')
    await client().register(subject, string)
    assert.equal((await client().getLatestWithMetadata(subject, { major: '2' })).version, 2)
  })
  await check('confluent-deletes', async () => {
    assert.equal(await client().deleteSubjectVersion(subject, 1), 1)
    await refused(40405, client().deleteSubject(subject, true))
    assert.deepEqual(await client().deleteSubject(subject), [2])
    assert.deepEqual(await client().deleteSubject(subject, true), [1, 2])
  })
  await check('confluent-contexts', async () => {
    assert.equal(await client().register(`:.${prefix}confluent:a`, int), 1)
    assert.equal((await client(`/contexts/.${prefix}confluent`).getLatestSchemaMetadata('a')).schema, int.schema)
  })
  await check('confluent-associations', async () => {
    const topic = await create('confluent-associated', [])
    const association = { subject: `${topic}-orders`, associationType: 'value', lifecycle: 'WEAK' }
    const id = await client().register(association.subject, int)
    const resource = { resourceName: topic, resourceNamespace: 'cluster', resourceId: topic, resourceType: 'topic' }
    await client().createAssociation({ ...resource, associations: [association] })
    assert.equal((await serialize(topic, 'avro', { useLatestVersion: true }, 7)).value.readInt32BE(1), id)
    await client().deleteAssociations(topic, 'topic', ['value'], false)
    await refused(40401, serialize(topic, 'avro', { useLatestVersion: true }, 7))
  })
}

// protobufjs takes an enum's number.
const states = ['NEW', 'PAID', 'SENT']

async function writeKafkajs(format) {
  const [registry, topic] = [kafkajsClient(), await create(`kafkajs-${format}`)]
  const [type, subject, customer] = [format.toUpperCase(), `${topic}-value`, `${prefix}kafkajs-customer-${format}`]
  const register = (file) => registry.register({ type, ...schemaOf(format, file, customer) }, { subject })
  const customerSchema = { type, ...schemaOf(format, 'customer') }
  const { id: customerId } = await registry.register(customerSchema, { subject: customer, compatibility: 'FULL' })
  for (const [file, order] of versions) {
    const { id } = await register(file)
    assert.equal(await kafkajsClient().getLatestSchemaId(subject), id)
    const state = format === 'protobuf' ? states.indexOf(order.state) : order.state
    let value = await registry.encode(id, { ...order, state })
    if (format === 'protobuf') {
      // The library leaves out the message indexes, which the other readers need. Its users insert the byte.
      await invalid(topic, { value })
      value = Buffer.concat([value.subarray(0, 5), Buffer.of(0), value.subarray(5)])
    }
    await send(topic, { value })
    await invalid(topic, { value: value.subarray(0, -1) })
  }
  await assert.rejects(register('incompatible'), { status: 409 })
  assert.equal(await registry.getRegistryId(customer, 1), customerId)
  assert.equal(await registry.getRegistryIdBySchema(customer, customerSchema), customerId)
  await assert.rejects(registry.register(customerSchema, { subject: customer }), /BACKWARD != FULL/)
}

async function writeKafkajsWithoutIndexes() {
  const [registry, topic] = [kafkajsClient(), await create('kafkajs-without-indexes', byId)]
  const schema = { type: 'PROTOBUF', ...schemaOf('protobuf', 'customer') }
  const { id } = await registry.register(schema, { subject: `${topic}-value` })
  await send(topic, { value: await registry.encode(id, orders[0].customer) })
}

async function write() {
  await Promise.all([admin.connect(), producer.connect()])
  const writers = { confluent: {}, 'confluent-guid': { schemaIdSerializer: confluent.HeaderSchemaIdSerializer } }
  for (const [writer, settings] of Object.entries(writers)) {
    for (const format in formats) {
      await check(`write-${writer}-${format}`, () => writeConfluent(writer, format, settings))
    }
    await check(`write-${writer}-scan`, async () => {
      const topic = await create(`${writer}-scan`)
      await send(topic, await serializeMessage(topic, settings, 'scan', 'shop.Shipment.Scan', scan))
    })
  }
  for (const format of ['avro', 'json']) await check(`write-confluent-derived-${format}`, () => writeDerived(format))
  await administerConfluent()
  for (const format in formats) await check(`write-kafkajs-${format}`, () => writeKafkajs(format))
  await check('write-kafkajs-without-indexes', writeKafkajsWithoutIndexes)
  await Promise.all([admin.disconnect(), producer.disconnect()])
}

const expectedOf = (label) => (label.endsWith('-scan') ? [scan] : label.includes('-derived-') ? [orders[0]] : orders)

async function consume(labels) {
  const records = Object.fromEntries(labels.map((label) => [prefix + label, []]))
  const consumer = kafka.consumer({ groupId: `${prefix}node`, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topics: Object.keys(records), fromBeginning: true })
  await consumer.run({ eachMessage: async ({ topic, message }) => records[topic].push(message) })
  const isComplete = () => labels.every((label) => records[prefix + label].length >= expectedOf(label).length)
  const end = Date.now() + patienceMs
  while (!isComplete() && Date.now() < end) await new Promise((resolve) => setTimeout(resolve, 20))
  await consumer.disconnect()
  return records
}

async function readConfluent(topic, kind, { value, headers }) {
  const format = kind === 'scan' ? 'protobuf' : kind
  const deserializer = new confluent[`${formats[format].serde}Deserializer`](client(), VALUE, { validate: true })
  const found = await deserializer.deserialize(topic, value, headers)
  if (format !== 'protobuf') return found
  return protobuf.toJson(descriptors(kind === 'scan' ? 'scan' : 'v2').getMessage(found.$typeName), found)
}

async function read() {
  const labels = SCHEMAS_TOPICS.split(' ')
  const records = await consume(labels)
  for (const label of labels) {
    const [topic, kind] = [prefix + label, label.split('-').at(-1)]
    const compare = async (decode) => {
      const found = await Promise.all(records[topic].map(decode))
      assert.deepEqual(JSON.parse(JSON.stringify(found)), expectedOf(label))
    }
    await check(`confluent-reads-${label}`, () => compare((record) => readConfluent(topic, kind, record)))
    // The library knows no GUIDs, message indexes or built-in imports.
    if (label.includes('-guid-') || kind === 'scan') continue
    await check(`kafkajs-reads-${label}`, () => compare(({ value }) => kafkajsClient().decode(value)))
  }
}

SCHEMAS_STEP === 'write' ? write() : read()
