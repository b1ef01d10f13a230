// Calls an xds:/// target as the guide says. Each line of input is [path, headers]; the output is a response or a status.
const readline = require('node:readline');
const grpc = require('@grpc/grpc-js');
require('@grpc/grpc-js-xds').register();

const client = new grpc.Client(process.argv[2], grpc.credentials.createInsecure());
const same = (bytes) => bytes;

readline.createInterface({ input: process.stdin }).on('line', (line) => {
  const [path, headers] = JSON.parse(line);
  const metadata = new grpc.Metadata();
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
  const options = { deadline: Date.now() + 30_000 };
  client.makeUnaryRequest(path, same, same, Buffer.alloc(0), metadata, options, (error, response) => {
    console.log(error ? grpc.status[error.code] : response.toString());
  });
});
