# An image with your service, for the members and the witness (docs/CONTAINERS.md).
FROM node:26-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev
# Name your code here. `COPY . .` would also copy secrets and stored state.
COPY *.mjs ./
# A new Docker volume takes the owner of this folder.
RUN install -d -o 1000 -g 1000 /data
ENV PATH=/app/node_modules/.bin:$PATH
USER 1000:1000
ENTRYPOINT ["hotpair"]
