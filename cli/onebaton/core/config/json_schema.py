"""The JSON Schema of ``cluster.yaml``, for editors and the documentation."""

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue
from pydantic_core.core_schema import ModelSchema

from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.types import describe_settings


def schema() -> dict[str, object]:
    whole = ClusterConfig.model_json_schema(schema_generator=_DescribedSchema)
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **whole}


class _DescribedSchema(GenerateJsonSchema):
    """Adds the descriptions of settings."""

    def model_schema(self, schema: ModelSchema) -> JsonSchemaValue:
        found = super().model_schema(schema)
        for name, text in describe_settings(schema["cls"]).items():
            found["properties"][name]["description"] = text
        return found
